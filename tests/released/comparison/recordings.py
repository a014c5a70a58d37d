"""Stores what the latest release answers to a script. Its programs never change, so they run only once.

A recording holds the facts, the version, and a hash of all that could change them: the script, and the code that
observes it. A recording with another hash is refused, because it would be compared with different steps or facts.
"""

from __future__ import annotations

import hashlib
import json
import lzma
from pathlib import Path

import judge
import script

FOLDER = script.ROOT / "recordings"
OBSERVER = [
    script.ROOT / "comparison" / name
    for name in (
        *("observe.py", "facts.py", "request.py", "sandbox.py", "script.py", "signing.py", "web.py"),
        *("prelude.sh", "shim.c"),
    )
]


class Outdated(Exception):
    """The recording is missing or damaged, or was made with another script, observer or version."""


def digest(files: list[Path]) -> str:
    return hashlib.sha256(b"".join(hashlib.sha256(file.read_bytes()).digest() for file in files)).hexdigest()


def file_of(path: Path, folder: Path) -> Path:
    return folder / f"{path.stem}.json.xz"


def save(
    path: Path, version: str, observed: judge.Observed, folder: Path = FOLDER, observer: list[Path] = OBSERVER
) -> None:
    """Writes the recording of the script at `path`."""
    text = json.dumps({"hash": digest([path, *observer]), "version": version, "steps": observed}, indent=1)
    folder.mkdir(exist_ok=True)
    file_of(path, folder).write_bytes(lzma.compress(text.encode()))


def load(path: Path, version: str, folder: Path = FOLDER, observer: list[Path] = OBSERVER) -> judge.Observed:
    """Reads the recording of the script at `path`, which must be current and of this version."""
    if not file_of(path, folder).exists():
        raise Outdated(f"{path.name} has no recording")
    try:
        stored = json.loads(lzma.decompress(file_of(path, folder).read_bytes()))
    except lzma.LZMAError as error:
        raise Outdated(f"the recording of {path.name} is damaged") from error

    if stored["hash"] != digest([path, *observer]):
        raise Outdated(f"{path.name} or the code that observes it has changed since its recording")
    if stored["version"] != version:
        raise Outdated(f"the recording of {path.name} is of {stored['version']}, and not of {version}")
    return dict(stored["steps"])

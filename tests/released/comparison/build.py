"""Builds the programs of released versions from their commits. It never replaces those that are there.

    build.py BUILD_DIR [VERSION | previous]...
"""

from __future__ import annotations

import lzma
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from compare import CHECKOUT, PROGRAMS, RELEASES

# Every release has the programs under the short names, but the first one has no others.
INSTALLED_NAMES = {"server": "rusty-kvd", "client": "rusty-kv"}


def compile_commit(commit: str, build_dir: Path) -> None:
    archive = subprocess.run(["git", "archive", commit], cwd=CHECKOUT, stdout=subprocess.PIPE, check=False)
    if archive.returncode != 0:
        sys.exit(f"this clone lacks the commit {commit}; if it is shallow, run `git fetch --unshallow`")
    with tempfile.TemporaryDirectory() as source:
        # The versions share their compiled dependencies. With the commit's old modification times, cargo would also
        # take the previous version's crates for up to date.
        subprocess.run(["tar", "--extract", "--touch"], cwd=source, input=archive.stdout, check=True)
        cargo = ["cargo", "build", "--release", "--locked", "--workspace"]
        cargo += [f"--bin={program}" for program in INSTALLED_NAMES]
        environment = os.environ | {"CARGO_TARGET_DIR": str(build_dir), "CARGO_PROFILE_RELEASE_DEBUG": "false"}
        if subprocess.run(cargo, cwd=source, env=environment, check=False).returncode != 0:
            sys.exit(f"the commit {commit} could not be compiled")


def store(built: Path, folder: Path) -> None:
    """The folder gets its name only when it is complete."""
    unfinished = folder.with_suffix(".unfinished")
    unfinished.mkdir(parents=True, exist_ok=True)
    for program, name in INSTALLED_NAMES.items():
        (unfinished / f"{name}.xz").write_bytes(lzma.compress((built / program).read_bytes(), preset=1))
    unfinished.rename(folder)


def main() -> None:
    build_dir = Path(sys.argv[1]).resolve()
    commits = {release.version: release.commit for release in RELEASES}
    named = [RELEASES[-1].version if name == "previous" else name for name in sys.argv[2:]]
    versions = named or list(commits)
    if unknown := [version for version in versions if version not in commits]:
        sys.exit(f"{unknown[0]} is not among the released versions: {', '.join(commits)}")
    for version in versions:
        folder = PROGRAMS / commits[version]
        if not folder.is_dir():
            compile_commit(commits[version], build_dir)
            store(build_dir / "release", folder)
        print(f"{version} is in {folder}", flush=True)


if __name__ == "__main__":
    main()

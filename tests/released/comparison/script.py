"""Parses the scripts in ../scripts. The README describes their format."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SCRIPTS = ROOT / "scripts"
# Longer lines are cut in the names of steps.
NAME_CHARS = 140


@dataclass(frozen=True)
class Step:
    """One line. Its name is unique among all scripts."""

    name: str
    kind: str
    text: str


def paragraphs(path: Path) -> list[list[Step]]:
    seen: Counter[str] = Counter()
    found = []
    for block in path.read_text().split("\n\n"):
        steps = []
        for line in block.splitlines():
            if line and not line.startswith("#"):
                kind, text = line.split(" ", 1)
                name = f"{path.stem}: {text[:NAME_CHARS]}"
                seen[name] += 1
                steps.append(Step(name if seen[name] == 1 else f"{name} #{seen[name]}", kind, text))
        if steps:
            found.append(steps)
    return found

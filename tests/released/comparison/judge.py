"""Decides which differences between two versions' facts exist, and which of them are intended. It runs nothing."""

from __future__ import annotations

import re
from dataclasses import dataclass

from facts import Facts
from script import Step

Observed = dict[str, Facts]
# If one of these differs, the step's other facts follow from that.
OUTCOMES = ("exit", "status", "reply")
NOT_IMPLEMENTED = "501"
CHANGED_HEADING = "### Changed behaviour"


@dataclass(frozen=True)
class Comparison:
    compared: int
    lacking: int
    # Each with the name of its step.
    differences: list[tuple[str, str]]


def differences(old: Facts, new: Facts) -> list[str]:
    changed = [name for name in old if new.get(name) != old[name]]
    names = [name for name in changed if name in OUTCOMES] or changed
    return [f"{name}: {old[name]} -> {new.get(name, 'nothing')}" for name in names]


def compare(paragraphs: list[list[Step]], old: Observed, new: Observed) -> Comparison:
    """After a step that the old version lacks, the two have different data, so the paragraph ends there."""
    compared, found = 0, []
    checks = [[step.name for step in steps if step.kind not in ("setup", "needs")] for steps in paragraphs]
    for names in checks:
        for name in names:
            before, after = old.get(name), new.get(name, {})
            if before is None or before.get("status") == NOT_IMPLEMENTED != after.get("status"):
                break
            compared += 1
            found += [(name, difference) for difference in differences(before, after)]
    return Comparison(compared, sum(map(len, checks)) - compared, found)


@dataclass(frozen=True)
class Intended:
    """A line of intended.txt."""

    version: str
    step: str
    difference: str
    changelog: str

    def covers(self, step: str, difference: str) -> bool:
        return bool(re.search(self.step, step) and re.fullmatch(self.difference, difference))

    def is_in(self, changelog: str) -> bool:
        section = changelog.partition(f"\n## {self.version}\n")[2].partition("\n## ")[0]
        changes = section.partition(f"\n{CHANGED_HEADING}\n")[2].partition("\n#")[0]
        return self.changelog in " ".join(changes.split())


def parse_intended(text: str) -> list[Intended]:
    lines = [line for line in text.splitlines() if line and not line.startswith("#")]
    return [Intended(*re.split(r" +\| +", line)) for line in lines]

"""Runs every script with the new programs, and compares the results with those recorded of the latest release.
Then runs clusters that mix both versions. Reports like a test binary of cargo.

    compare.py SERVER CLIENT [--record] [SCRIPT | mixed]...

With --record, the released programs run the scripts too, and their recordings are replaced.
"""

from __future__ import annotations

import json
import lzma
import os
import platform
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import judge
import mixed
import recordings
import sandbox
import script
import test_rules
from request import Request


@dataclass(frozen=True)
class Release:
    version: str
    commit: str
    # Fewer would mean that the version was wrongly taken to lack something.
    min_compared: int


# The latest release, whose programs must work beside the new ones.
RELEASE = Release("0.11.0", "0d907b6", min_compared=780)
PROGRAMS_VARIABLE = "RUSTY_KV_TEST_RELEASED"
CHECKOUT = script.ROOT.parent.parent
PROGRAMS = Path(os.environ.get(PROGRAMS_VARIABLE) or CHECKOUT / "target/released") / RELEASE.commit
# The runs mostly wait, for elections and timeouts.
PARALLEL_RUNS = 6
EXIT_UNKNOWN = "4"
# Selects the mixed clusters, as the name of a script selects that script.
MIXED = "mixed"
RECORD = "--record"

# The node and the client of one version.
Programs = list[Path]
# What one version did in each script.
Runs = dict[Path, judge.Observed]
# The name of each test, and what it found wrong.
Results = dict[str, list[str]]


def unpack(archive: Path, program: Path) -> Path:
    program.write_bytes(lzma.decompress(archive.read_bytes()))
    program.chmod(0o755)
    return program


def unpack_release(folder: Path) -> Programs:
    return [unpack(PROGRAMS / f"{program}.xz", folder / program) for program in ("rusty-kvd", "rusty-kv")]


def run_in_sandbox(folder: Path, module: str, *arguments: Path | str) -> subprocess.CompletedProcess[str]:
    """The module's first argument is an empty home in `folder`."""
    with tempfile.TemporaryDirectory(dir=folder) as home:
        python = [*sandbox.UNSHARE, sys.executable, "-B", str(sandbox.HERE / module)]
        return subprocess.run([*python, home, *arguments], capture_output=True, text=True, check=False)


def observe_all(folder: Path, programs: Programs, shim: Path, scripts: list[Path]) -> Runs:
    def observe(path: Path) -> judge.Observed:
        done = run_in_sandbox(folder, "observe.py", *programs, shim, path)
        if done.returncode != 0:
            sys.exit(f"{path.name} could not be run with {programs[0]}:\n{done.stderr}")
        return dict(json.loads(done.stdout))

    with ThreadPoolExecutor(PARALLEL_RUNS) as pool:
        return dict(zip(scripts, pool.map(observe, scripts)))


def check_mixed_clusters(folder: Path, new: Programs, old: Programs, shim: Path) -> Results:
    def check(scenario: str) -> tuple[str, list[str]]:
        done = run_in_sandbox(folder, "mixed.py", *new, shim, *old, scenario)
        return f"{MIXED}::{scenario}", [done.stderr] if done.returncode != 0 else []

    with ThreadPoolExecutor(PARALLEL_RUNS) as pool:
        return dict(pool.map(check, mixed.SCENARIOS))


def unknown_outcomes(observed: judge.Observed) -> set[str]:
    return {step for step, facts in observed.items() if facts.get("exit") == EXIT_UNKNOWN}


def unfaithful_steps(path: Path, observed: judge.Observed) -> list[str]:
    """A misspelt command or a wrong signature fails alike in all versions, and so would compare nothing."""
    wrong = []
    for step in (step for paragraph in script.paragraphs(path) for step in paragraph):
        recorded = Request.parse(step.text).options.get("was") if step.kind == "http" else None
        if step.name not in observed:
            wrong.append(f"{step.name}: was not run")
        elif recorded and recorded != observed[step.name]["status"]:
            wrong.append(f"{step.name}: status {observed[step.name]['status']}, but the client got {recorded}")
    return wrong


def compare_all(old: Runs, new: Runs, intended: list[judge.Intended], is_complete: bool) -> Results:
    results: Results = {}
    unused = set(intended)
    compared = lacking = 0
    for path, observed in new.items():
        comparison = judge.compare(script.paragraphs(path), old[path], observed)
        compared += comparison.compared
        lacking += comparison.lacking

        unintended = []
        for step, difference in comparison.differences:
            lines = {line for line in intended if line.version != RELEASE.version and line.covers(step, difference)}
            unused -= lines
            if not lines:
                unintended.append(f"{step}\n        {difference}")
        results[f"{path.stem}::runs_as_written"] = unfaithful_steps(path, observed)
        results[f"{path.stem}::same_as_{RELEASE.version}"] = unintended

    print(f"{RELEASE.version}: {compared} steps compared, {lacking} need a later version")
    if is_complete:
        too_few = compared < RELEASE.min_compared
        results["enough_is_compared"] = [f"expected at least {RELEASE.min_compared}"] if too_few else []
        results["intended_differences_exist"] = [f"matches nothing: {line}" for line in intended if line in unused]
    return results


def record(folder: Path, old: Programs, shim: Path, new_runs: Runs) -> None:
    """Replaces the recordings of the scripts that the new programs have run."""
    for path, observed in observe_all(folder, old, shim, list(new_runs)).items():
        # An unknown outcome gives nothing to compare with, and a released program cannot be fixed. So its run is
        # repeated once, alone. A run of the new programs never is.
        if steps := unknown_outcomes(observed) - unknown_outcomes(new_runs[path]):
            print(f"repeating {path.name}, because of an unknown outcome in {sorted(steps)}")
            observed = observe_all(folder, old, shim, [path])[path]
        recordings.save(path, RELEASE.version, observed)


def load_recordings(scripts: list[Path]) -> Runs:
    try:
        return {path: recordings.load(path, RELEASE.version) for path in scripts}
    except recordings.Outdated as why:
        sys.exit(f"{why}; record again with {RECORD}, as tests/released/README.md describes")


def check_programs(new: Programs, words: list[str], intended: list[judge.Intended], has_release: bool) -> Results:
    """Without names among the `words`, everything is checked. Mixed clusters need the released programs."""
    names = [word for word in words if word != RECORD]
    named = [script.SCRIPTS / f"{name}.txt" for name in names if name != MIXED]
    if unknown := [path.stem for path in named if not path.exists()]:
        sys.exit(f"{script.SCRIPTS} has no script {', '.join(unknown)}")
    scripts = named if names else sorted(script.SCRIPTS.glob("*.txt"))
    results: Results = {}
    # /tmp may be a tmpfs, where a node has an alert that the recordings lack.
    with tempfile.TemporaryDirectory(prefix="released-", dir="/var/tmp") as scratch:
        folder = Path(scratch)
        shim = sandbox.build_shim(folder)
        old = unpack_release(folder) if has_release else []
        if scripts:
            new_runs = observe_all(folder, new, shim, scripts)
            if RECORD in words:
                record(folder, old, shim, new_runs)
            results |= compare_all(load_recordings(scripts), new_runs, intended, is_complete=not names)
        if has_release and (not names or MIXED in names):
            results |= check_mixed_clusters(folder, new, old, shim)
    return results


def check_rules() -> Results:
    tests = unittest.defaultTestLoader.loadTestsFromTestCase(test_rules.Rules)
    outcomes = {test.id(): test.run(unittest.TestResult()) for test in tests}
    return {name: [trace for _, trace in outcome.errors + outcome.failures] for name, outcome in outcomes.items()}


def why_no_release() -> str | None:
    if not PROGRAMS.is_dir():
        return f"{PROGRAMS} lacks the programs of {RELEASE.version}; run `cargo xtask build-released`"
    return None if platform.machine() == "x86_64" else "the released programs are for amd64"


def main() -> int:
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    server, client, *words = sys.argv[1:]
    intended = judge.parse_intended((script.ROOT / "intended.txt").read_text())
    changelog = (CHECKOUT / "CHANGELOG.md").read_text()
    results = check_rules()
    results["changelog_has_intended_differences"] = [str(line) for line in intended if not line.is_in(changelog)]
    no_sandbox = None if sandbox.is_available() else "the comparison needs root or user namespaces"
    reason = no_sandbox or why_no_release()
    if reason and RECORD in words:
        sys.exit(f"cannot record: {reason}")
    if not no_sandbox:
        new = [Path(server).resolve(), Path(client).resolve()]
        results |= check_programs(new, words, intended, has_release=not reason)
    for name, faults in results.items():
        print(f"test {name} ... {'FAILED' if faults else 'ok'}", *faults, sep="\n    ")
    failed = sum(map(bool, results.values()))
    if reason:
        print(f"SKIPPED: {reason}")
    # As with cargo, a test that skips itself is among those that passed.
    passed = len(results) - failed + bool(reason)
    print(f"test result: {'FAILED' if failed else 'ok'}. {passed} passed; {failed} failed; 0 ignored")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())

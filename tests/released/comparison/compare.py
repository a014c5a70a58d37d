"""Runs every script with the new programs, and compares the results with those recorded of each released version.
Then runs a mixed cluster with each. Reports like a test binary of cargo.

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


# The oldest first.
RELEASES = [
    Release("0.1.0", "5be94bf", 140),
    Release("0.2.0", "0b6cbaa", 660),
    Release("0.3.0", "7ea5de9", 720),
    Release("0.4.0", "2d19ac6", 780),
    Release("0.5.0", "9015f8b", 780),
    Release("0.6.0", "10284eb", 780),
    Release("0.7.0", "d6fef7d", 780),
    Release("0.8.0", "d82cdc7", 780),
    Release("0.9.0", "800cd4c", 780),
]
NEW = "Unreleased"
PROGRAMS_VARIABLE = "RUSTY_KV_TEST_RELEASED"
CHECKOUT = script.ROOT.parent.parent
PROGRAMS = Path(os.environ.get(PROGRAMS_VARIABLE) or CHECKOUT / "target/released")
# The runs mostly wait, for elections and timeouts.
PARALLEL_RUNS = 6
EXIT_UNKNOWN = "4"
# Selects the mixed clusters, as the name of a script selects that script.
MIXED = "mixed"
RECORD = "--record"
LAST_WITHOUT_RELAY_STREAM = "0.6.0"

# The node and the client of each version.
Programs = dict[str, list[Path]]
Runs = dict[tuple[str, Path], judge.Observed]
# The name of each test, and what it found wrong.
Results = dict[str, list[str]]


def unpack(archive: Path, program: Path) -> Path:
    program.write_bytes(lzma.decompress(archive.read_bytes()))
    program.chmod(0o755)
    return program


def unpack_releases(folder: Path) -> Programs:
    return {
        release.version: [
            unpack(PROGRAMS / release.commit / f"{program}.xz", folder / f"{program}-{release.commit}")
            for program in ("rusty-kvd", "rusty-kv")
        ]
        for release in RELEASES
    }


def run_in_sandbox(folder: Path, module: str, *arguments: Path) -> subprocess.CompletedProcess[str]:
    """The module's first argument is an empty home in `folder`."""
    with tempfile.TemporaryDirectory(dir=folder) as home:
        python = [*sandbox.UNSHARE, sys.executable, "-B", str(sandbox.HERE / module)]
        return subprocess.run([*python, home, *arguments], capture_output=True, text=True, check=False)


def observe_all(folder: Path, programs: Programs, shim: Path, scripts: list[Path]) -> Runs:
    def observe(run: tuple[str, Path]) -> judge.Observed:
        version, path = run
        done = run_in_sandbox(folder, "observe.py", *programs[version], shim, path)
        if done.returncode != 0:
            sys.exit(f"{path.name} could not be run with the version {version}:\n{done.stderr}")
        return dict(json.loads(done.stdout))

    runs = [(version, path) for path in scripts for version in programs]
    with ThreadPoolExecutor(PARALLEL_RUNS) as pool:
        observed = dict(zip(runs, pool.map(observe, runs)))
    # An unknown outcome gives nothing to compare with, and a released program cannot be fixed. So its run is
    # repeated once, alone. A run of the new programs never is.
    for version, path in runs:
        if steps := unknown_outcomes(observed[version, path]) - unknown_outcomes(observed[NEW, path]):
            print(f"{version}: repeating {path.name}, because of an unknown outcome in {sorted(steps)}")
            observed[version, path] = observe((version, path))
    return observed


def check_mixed_clusters(folder: Path, programs: Programs, shim: Path) -> Results:
    def check(run: tuple[str, str, str]) -> tuple[str, list[str]]:
        name, module, version = run
        done = run_in_sandbox(folder, module, *programs[NEW], shim, *programs[version])
        return f"{MIXED}::{name}_{version}", [done.stderr] if done.returncode != 0 else []

    runs = [("works_beside", "mixed.py", release.version) for release in RELEASES]
    runs.append(("relays_beside", "relayed.py", LAST_WITHOUT_RELAY_STREAM))
    with ThreadPoolExecutor(PARALLEL_RUNS) as pool:
        return dict(pool.map(check, runs))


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


def compare_all(runs: Runs, scripts: list[Path], intended: list[judge.Intended], is_complete: bool) -> Results:
    results = {f"{path.stem}::runs_as_written": unfaithful_steps(path, runs[NEW, path]) for path in scripts}
    unused = set(intended)
    for index, release in enumerate(RELEASES):
        # All other versions are later ones, also the one that is being released.
        known = {other.version for other in RELEASES[: index + 1]}
        compared = lacking = 0
        for path in scripts:
            comparison = judge.compare(script.paragraphs(path), runs[release.version, path], runs[NEW, path])
            compared, lacking = compared + comparison.compared, lacking + comparison.lacking
            unintended = []
            for step, difference in comparison.differences:
                lines = {line for line in intended if line.version not in known and line.covers(step, difference)}
                unused -= lines
                if not lines:
                    unintended.append(f"{step}\n        {difference}")
            if comparison.compared:
                results[f"{path.stem}::same_as_{release.version}"] = unintended
        print(f"{release.version}: {compared} steps compared, {lacking} need a later version")
        if is_complete:
            too_few = [f"expected at least {release.min_compared}"] if compared < release.min_compared else []
            results[f"enough_is_compared_with_{release.version}"] = too_few
    if is_complete:
        results["intended_differences_exist"] = [f"matches nothing: {line}" for line in intended if line in unused]
    return results


def record(folder: Path, programs: Programs, shim: Path, scripts: list[Path]) -> None:
    runs = observe_all(folder, programs, shim, scripts)
    for path in scripts:
        recordings.save(path, {release.version: runs[release.version, path] for release in RELEASES})


def load_recordings(scripts: list[Path]) -> Runs:
    versions = [release.version for release in RELEASES]
    try:
        return {(version, path): facts for path in scripts for version, facts in recordings.load(path, versions).items()}
    except recordings.Outdated as why:
        sys.exit(f"{why}; record again with {RECORD}, as tests/released/README.md describes")


def check_programs(new: list[Path], words: list[str], intended: list[judge.Intended], has_releases: bool) -> Results:
    """Without names among the `words`, everything is checked. Mixed clusters need the released programs."""
    names = [word for word in words if word != RECORD]
    named = [script.SCRIPTS / f"{name}.txt" for name in names if name != MIXED]
    if unknown := [path.stem for path in named if not path.exists()]:
        sys.exit(f"{script.SCRIPTS} has no script {', '.join(unknown)}")
    scripts = named if names else sorted(script.SCRIPTS.glob("*.txt"))
    results: Results = {}
    # /tmp may be a tmpfs, where a node has an alert that the releases lack.
    with tempfile.TemporaryDirectory(prefix="released-", dir="/var/tmp") as scratch:
        folder = Path(scratch)
        shim = sandbox.build_shim(folder)
        programs = {NEW: new} | (unpack_releases(folder) if has_releases else {})
        if RECORD in words:
            record(folder, programs, shim, scripts)
        if scripts:
            runs = load_recordings(scripts) | observe_all(folder, {NEW: new}, shim, scripts)
            results |= compare_all(runs, scripts, intended, is_complete=not names)
        if has_releases and (not names or MIXED in names):
            results |= check_mixed_clusters(folder, programs, shim)
    return results


def check_rules() -> Results:
    tests = unittest.defaultTestLoader.loadTestsFromTestCase(test_rules.Rules)
    outcomes = {test.id(): test.run(unittest.TestResult()) for test in tests}
    return {name: [trace for _, trace in outcome.errors + outcome.failures] for name, outcome in outcomes.items()}


def why_no_releases(released: Path) -> str | None:
    if missing := [release.commit for release in RELEASES if not (released / release.commit).is_dir()]:
        return f"{released} lacks the released programs {', '.join(missing)}; run `cargo xtask build-released`"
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
    reason = no_sandbox or why_no_releases(PROGRAMS)
    if reason and RECORD in words:
        sys.exit(f"cannot record: {reason}")
    if not no_sandbox:
        new = [Path(server).resolve(), Path(client).resolve()]
        results |= check_programs(new, words, intended, has_releases=not reason)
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

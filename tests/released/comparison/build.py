"""Builds the programs of the latest release from its commit, unless they are there already.

    build.py BUILD_DIR
"""

from __future__ import annotations

import lzma
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from compare import CHECKOUT, PROGRAMS, RELEASE

# Cargo's name of each program, and its name in a package.
INSTALLED_NAMES = {"server": "rusty-kvd", "client": "rusty-kv"}


def compile_commit(commit: str, build_dir: Path) -> None:
    archive = subprocess.run(["git", "archive", commit], cwd=CHECKOUT, stdout=subprocess.PIPE, check=False)
    if archive.returncode != 0:
        sys.exit(f"this clone lacks the commit {commit}; if it is shallow, run `git fetch --unshallow`")
    with tempfile.TemporaryDirectory() as source:
        # The build directory may be left from an earlier release. With the commit's old modification times, cargo
        # would take that release's crates for up to date.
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
    if not PROGRAMS.is_dir():
        compile_commit(RELEASE.commit, build_dir)
        store(build_dir / "release", PROGRAMS)
    print(f"{RELEASE.version} is in {PROGRAMS}")


if __name__ == "__main__":
    main()

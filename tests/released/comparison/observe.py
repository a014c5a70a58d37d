"""Runs one script with one version, inside the sandbox, and prints each step's facts as JSON.

    observe.py HOME SERVER CLIENT SHIM SCRIPT
"""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path

import facts
import script
from request import Request
from sandbox import Shell
from web import FtpClient, HttpClient

# The argument parser says this in every version.
UNKNOWN_ARGUMENT = re.compile(rb"^error: (unrecognized subcommand|unexpected argument)", re.MULTILINE)
OUTPUT_FACTS = {"$": facts.of_output, "table": facts.of_table, "exit": lambda _: {}}


class Runner:
    def __init__(self, shell: Shell) -> None:
        self.shell, self.http, self.ftp = shell, HttpClient(shell.home), FtpClient(shell.home)

    def run(self, step: script.Step) -> facts.Facts | None:
        """Returns None if this version lacks what the step needs."""
        if step.kind == "http":
            return self.http.send(Request.parse(step.text))
        if step.kind == "ftp":
            return self.ftp.send(step.text)
        done = self.shell.run(step.text)
        if UNKNOWN_ARGUMENT.search(done.stderr) or (step.kind == "needs" and done.returncode != 0):
            return None
        if step.kind in ("needs", "setup"):
            if done.returncode != 0:
                sys.exit(f"{step.name}: exit code {done.returncode}: {done.stderr.decode()}")
            return {}
        output = done.stdout.replace(bytes(self.shell.home), b"<home>")
        return {"exit": str(done.returncode)} | OUTPUT_FACTS[step.kind](output)


def main() -> None:
    *paths, path = map(Path, sys.argv[1:])
    runner = Runner(Shell(*paths))
    observed = {}
    for number, paragraph in enumerate(script.paragraphs(path)):
        for step in paragraph:
            found = runner.run(step)
            if found is None:
                break
            observed[step.name] = found
        # The first paragraph starts the nodes.
        if number == 0 and len(observed) < len(paragraph):
            break
    json.dump(observed, sys.stdout, indent=1)


if __name__ == "__main__":
    main()

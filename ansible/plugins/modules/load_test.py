#!/usr/bin/python
# SPDX-License-Identifier: MIT
"""Runs a benchmark or a failover under load, and deletes what it wrote.

Each test is one call on one board, so that with `async` it finishes and cleans up even if Ansible is interrupted.
"""

from __future__ import annotations

DOCUMENTATION = r"""
module: load_test
short_description: Runs a benchmark, or a failover under load
version_added: 0.3.0
description:
  - Writes to a healthy cluster under a random prefix, and deletes those keys, unless they show a lost write.
  - A test that does not pass is a result, not a failure of the module.
options:
  test:
    description:
      - V(benchmark) runs C(rusty-kv benchmark), which refuses when space is short. The others do not check the space.
      - V(transfer) transfers the leadership during C(rusty-kv powertest).
      - V(kill) instead kills this board's node, which should be the leader, if the cluster can spare it. systemd starts it again.
    type: str
    choices: [benchmark, transfer, kill]
    required: true
author:
  - The rusty-kv authors
attributes:
  check_mode:
    description: Is skipped in check mode.
    support: none
"""

EXAMPLES = r"""
- name: Run the benchmark
  rusty_kv.cluster.load_test:
    test: benchmark
  async: 600
  poll: 2
  register: measured
"""

RETURN = r"""
outcome:
  description: V(passed), V(failed) or V(skipped).
  returned: always
  type: str
summary:
  description: What happened, without names or addresses.
  returned: always
  type: str
detail:
  description: The error of the command that failed, which may contain names and addresses.
  returned: always
  type: str
measurements:
  description: What C(rusty-kv benchmark) printed.
  returned: always
  type: list
  elements: dict
cleanup:
  description: The command that deletes the keys that are left; empty if there are none.
  returned: always
  type: str
"""

import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from dataclasses import asdict, dataclass, field

from ansible.module_utils.basic import AnsibleModule

SERVICE = "rusty-kv.service"
# The socket selects this board's cluster, whatever else root is logged in to.
COMMAND = ["env", "RUSTY_KV_SOCKET=/run/rusty-kv/control.sock", "rusty-kv", "--output", "json"]
# Writes before and after the failover.
STEADY_S = 3
# A little more than the service's RestartSec.
DOWN_S = 6
# For the first write, and for the cluster to become healthy.
WAIT_S = 120
# Ends the writer if this module is killed.
WRITER_MAX = "8m"
EXIT_ABSENT, EXIT_LOST = 1, 6


@dataclass
class Result:
    outcome: str
    summary: str
    detail: str = ""
    measurements: list[dict] = field(default_factory=list)
    cleanup: str = ""


def cli(*args: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([*COMMAND, *args], capture_output=True, text=True, check=False)


def systemctl(*args: str) -> str:
    return subprocess.run(["systemctl", *args, SERVICE], capture_output=True, text=True, check=False).stdout.strip()


def objects(text: str) -> list[dict]:
    return [json.loads(line) for line in text.splitlines()]


def failed(what: str, done: subprocess.CompletedProcess[str]) -> Result:
    reason = "".join(f" ({name})" for name in re.findall(r'"reason":"(\w+)"', done.stderr))
    return Result("failed", f"`{what}` exited with {done.returncode}{reason}", done.stderr)


def delete_command(prefix: str) -> str:
    return f"sudo rusty-kv delete --prefix {prefix} --yes"


def status() -> dict:
    return (objects(cli("status").stdout) or [{}])[0]


def becomes_healthy(timeout_s: int) -> bool:
    return cli("--timeout", f"{timeout_s}s", "wait", "--healthy").returncode == 0


def benchmark() -> Result:
    done = cli("benchmark")
    if done.returncode == 0:
        return Result("passed", "all requests succeeded", measurements=objects(done.stdout))
    if "REASON_NO_ROOM" in done.stderr and "nothing was written" in done.stderr:
        return Result("skipped", "a board has too little free space", done.stderr)
    result = failed("benchmark", done)
    left = re.search(r"--prefix (_benchmark/[0-9a-f]{16}/)", done.stderr)
    result.cleanup = delete_command(left.group(1)) if left else ""
    return result


def transfer() -> Result | None:
    done = cli("--timeout", "30s", "leader", "transfer")
    return failed("leader transfer", done) if done.returncode else None


def kill() -> Result | None:
    allowed = cli("can-stop")
    pid, restarts = (int(systemctl("show", "--value", "--property", name) or 0) for name in ("MainPID", "NRestarts"))
    if allowed.returncode != 0 or pid <= 0:
        return Result("skipped", "the cluster cannot spare its leader", allowed.stdout + allowed.stderr)
    # Not `systemctl stop`: after a signal, systemd starts the node again whatever happens to this module.
    os.kill(pid, signal.SIGKILL)
    time.sleep(DOWN_S)
    # In case the owner has changed Restart=.
    systemctl("start")
    if restarts == 0:
        # Otherwise `doctor` would report this restart as a fault.
        systemctl("reset-failed")
    return None


def ledger_words(ledger: str) -> list[str]:
    """The first line is `CHECKSUM ledger FORMAT ID CLUSTER`, and each acknowledged write has the word `done`."""
    try:
        with open(ledger, encoding="utf-8") as file:
            return file.read().split()
    except FileNotFoundError:
        return []


def fail_over(test: str, ledger: str, writer: subprocess.Popen[str]) -> Result | None:
    """Returns a result only if something went wrong."""
    deadline = time.monotonic() + WAIT_S
    while "done" not in ledger_words(ledger):
        if writer.poll() is not None or time.monotonic() > deadline:
            return Result("failed", "no write was acknowledged")
        time.sleep(0.1)
    time.sleep(STEADY_S)
    before = status().get("leader_id")
    problem = kill() if test == "kill" else transfer()
    if problem:
        return problem
    if not becomes_healthy(WAIT_S):
        return Result("failed", f"the cluster was not healthy again after {WAIT_S} s")
    time.sleep(STEADY_S)
    return Result("failed", "the leader did not change") if status().get("leader_id") == before else None


def failover(test: str) -> Result:
    buckets = cli("bucket", "list")
    if buckets.returncode != 0:
        return failed("bucket list", buckets)
    if any(bucket["name"] == "powertest" for bucket in objects(buckets.stdout)):
        return Result("skipped", "its keys would be in the bucket `powertest`")
    if sum(member["voter"] for member in status().get("members", [])) < 2:
        return Result("skipped", "the cluster has only one voter")
    # In memory, so that the ledger's syncs do not compete with the node's.
    ledger = tempfile.mkdtemp(prefix="rusty-kv-check-", dir="/run") + "/ledger"
    argv = [*COMMAND, "powertest", "run", "--here-anyway", "--ledger", ledger, "--for", WRITER_MAX]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as writer:
        try:
            problem = fail_over(test, ledger, writer)
        finally:
            writer.terminate()
        out, err = writer.communicate()
    words = ledger_words(ledger)
    prefix = f"powertest/{words[3]}/" if len(words) > 3 else ""
    verified = cli("powertest", "verify", ledger)
    if EXIT_LOST in (writer.returncode, verified.returncode):
        summary = f"AN ACKNOWLEDGED WRITE WAS LOST; its keys are kept, and so is {ledger} until that board restarts"
        return Result("failed", summary, err + verified.stderr, cleanup=delete_command(prefix))
    if problem:
        result = problem
        result.detail += err
    elif writer.returncode != 0:
        result = failed("powertest run", subprocess.CompletedProcess(argv, writer.returncode, out, err))
    elif verified.returncode != 0:
        result = failed("powertest verify", verified)
    else:
        run = objects(out)[0]
        result = Result("passed", f"{run['acknowledged']} acknowledged writes, none lost; longest pause {run['longest_gap_ms']} ms")
    if prefix and cli("delete", "--prefix", prefix, "--yes").returncode not in (0, EXIT_ABSENT):
        result.cleanup = delete_command(prefix)
    shutil.rmtree(os.path.dirname(ledger))
    return result


def run_test(test: str) -> Result:
    if not becomes_healthy(10):
        return Result("failed", "the cluster is not healthy, so nothing was written")
    return benchmark() if test == "benchmark" else failover(test)


def main() -> None:
    module = AnsibleModule(argument_spec={"test": {"type": "str", "choices": ["benchmark", "transfer", "kill"], "required": True}})
    result = run_test(module.params["test"])
    module.exit_json(changed=result.outcome != "skipped", **asdict(result))


if __name__ == "__main__":
    main()

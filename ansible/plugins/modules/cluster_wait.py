#!/usr/bin/python
# SPDX-License-Identifier: MIT
"""Waits for the cluster, for as long as a board's refill advances.

In a *refill*, a board fetches the snapshot, the entries and the files that it lacks. The wait goes in rounds of a fixed
length. Another round follows only if `rusty-kv status` shows that a refill has advanced during the last one. The command
line is only asked for what its released versions offer, because the playbooks install any of them.
"""

from __future__ import annotations

DOCUMENTATION = r"""
module: cluster_wait
short_description: Waits for the cluster while its boards catch up
version_added: 0.10.0
description:
  - Waits for any time while a board fetches the data that it lacks, and fails when that stops advancing.
options:
  command:
    description:
      - The arguments of a C(rusty-kv) command that waits, and may be repeated. The module adds C(--timeout).
      - Without a command, waits until the cluster is healthy and every board has its final role.
    type: list
    elements: str
  patience_s:
    description: The module fails after a round of this many seconds in which no board has advanced.
    type: int
    required: true
author:
  - The rusty-kv authors
attributes:
  check_mode:
    description: Is skipped in check mode.
    support: none
"""

EXAMPLES = r"""
- name: Wait until the cluster is healthy
  rusty_kv.cluster.cluster_wait:
    command: [wait, --healthy]
    patience_s: 300
"""

RETURN = r"""
stdout:
  description: The output of the command's last run.
  returned: always
  type: str
stderr:
  description: Its messages, or what the cluster still waits for.
  returned: always
  type: str
rounds:
  description: The number of rounds that the wait took.
  returned: always
  type: int
"""

import itertools
import json
import subprocess
import time

from ansible.module_utils.basic import AnsibleModule

POLL_S = 1
# How often the status is requested if a member does not answer, as happens on a link that a refill fills.
STATUS_TRIES = 3
# A disk must fill by this much in a round to count as advancing: more than a journal writes.
STORED_MIN_BYTES = 1 << 20


def cli(*args: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["rusty-kv", *args], capture_output=True, text=True, check=False)


def read_status() -> dict:
    """The cluster's status; empty if no node answers."""
    return json.loads(cli("--output", "json", "status").stdout or "{}")


def read_reports() -> dict[str, dict]:
    """The reports of the members that answer, by node id. Each also says whether the cluster has lost files."""
    reports = {}
    for _ in range(STATUS_TRIES):
        status = read_status()
        members = status.get("members", [])
        for member in members:
            if member["reachable"]:
                reports[member["node_id"]] = {**member, "has_lost_files": bool(status.get("blobs_lost"))}
        if members and all(member["node_id"] in reports for member in members):
            break
        time.sleep(POLL_S)
    return reports


def has_advanced(before: dict | None, after: dict) -> bool:
    """Whether a member's refill has advanced between two of its reports. `before` is None if `after` is its first."""
    is_fetching = after["snapshot_under_way"] or after["blobs_missing"] > 0
    if before is None:
        return is_fetching

    if before["snapshot_under_way"] and not after["snapshot_under_way"]:
        return True
    if any(after[count] < before[count] for count in ("blobs_missing", "lag") if count in before and count in after):
        return True

    # Only the disk shows that a snapshot or a long video arrives. Beside a lost file, it shows only new uploads.
    is_storing = before["free_bytes"] - after["free_bytes"] >= STORED_MIN_BYTES
    return is_fetching and is_storing and not after["has_lost_files"]


def wait_for_roles(timeout_s: int) -> subprocess.CompletedProcess[str]:
    """Waits until the cluster is healthy and no learner is about to vote. Returns a result like a command's."""
    deadline = time.monotonic() + timeout_s
    while True:
        status = read_status()
        waiting = [member["name"] for member in status.get("members", []) if member.get("intent", "stay") != "stay"]
        if status.get("verdict") == "healthy" and not waiting:
            return subprocess.CompletedProcess([], 0, "", "")
        if time.monotonic() >= deadline:
            reasons = status.get("why", ["no node answers"]) + [f"{name} is not a voter yet" for name in waiting]
            return subprocess.CompletedProcess([], 1, "", "; ".join(reasons))
        time.sleep(POLL_S)


def wait(command: list[str] | None, patience_s: int) -> dict:
    """Runs rounds until one succeeds or nothing advances, and returns the module's result."""
    reports = read_reports()
    for rounds in itertools.count(1):
        started_at = time.monotonic()
        done = cli("--timeout", f"{patience_s}s", *command) if command else wait_for_roles(patience_s)
        result = {"rc": done.returncode, "stdout": done.stdout, "stderr": done.stderr, "rounds": rounds}
        if done.returncode == 0:
            return result
        # A timeout has no exit code of its own. An early failure is a refusal, such as of a disk that is too small.
        if time.monotonic() - started_at < patience_s / 2:
            return {**result, "msg": "the command failed"}

        latest = read_reports()
        if not any(has_advanced(reports.get(node_id), report) for node_id, report in latest.items()):
            return {**result, "msg": f"no board has advanced for {patience_s} s"}
        reports.update(latest)


def main() -> None:
    module = AnsibleModule(
        argument_spec={"command": {"type": "list", "elements": "str"}, "patience_s": {"type": "int", "required": True}}
    )
    result = wait(module.params["command"], module.params["patience_s"])
    if result["rc"] != 0:
        module.fail_json(**result)
    module.exit_json(changed=False, **result)


if __name__ == "__main__":
    main()

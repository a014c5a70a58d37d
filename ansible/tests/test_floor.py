"""Runs the node role's inspection with Ansible, on this machine. Scripts stand in for each board's commands."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from dataclasses import dataclass
from pathlib import Path

from plugins.modules import node_info

COLLECTION = Path(__file__).resolve().parent.parent
NEW = "9.0.0"
REFUSAL = "cannot be upgraded to 9.0.0 one board at a time"
PLAYBOOK = """
- hosts: all
  gather_facts: false
  environment: {PATH: "{{ playbook_dir }}/{{ inventory_hostname }}:/usr/bin:/bin"}
  tasks:
    - ansible.builtin.include_role: {name: rusty_kv.cluster.node, tasks_from: look}
"""


@dataclass
class Board:
    installed: str
    # What `rusty-kv status` prints; None if the node does not answer.
    status: dict | None
    # The node's process; 0 if it is stopped.
    pid: int = os.getpid()

    def write_commands(self, folder: Path) -> None:
        provides = "rusty-kv-protocol-1"
        commands = {
            "dpkg-query": f"printf 'installed\\n{self.installed}\\n{provides}'",
            "apt-cache": f"printf 'Candidate: {NEW}\\nProvides: {provides}\\n'",
            "systemctl": f"printf 'ActiveState=active\\nMainPID={self.pid}\\n'",
            "rusty-kv": f"echo '{json.dumps(self.status)}'" if self.status else "exit 3",
            "rusty-kvd": """printf 'node_id = "1"\\ncluster_id = "c"\\n'""",
        }
        folder.mkdir()
        for name, script in commands.items():
            (folder / name).write_text(f"#!/bin/sh\n{script}\n")
            (folder / name).chmod(0o755)


def status(active: int | None, supported: int | None, members: int = 3, has_leader: bool = True) -> dict:
    """A level of None is left out, as version 0.1.0 does."""

    def level(number):
        return {} if number is None else {"feature_level": number}

    member = {"name": "pi", "reachable": True, "addresses": []} | level(supported)
    cluster = {"cluster_name": "rusty-kv", "cluster_id": "c", "members": [member] * members, "pending": []}
    return cluster | level(active) | ({"leader_id": "1"} if has_leader else {})


def inspect(boards: list[Board], version: str = "latest") -> subprocess.CompletedProcess[str]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        hosts = [f"pi{number}" for number in range(len(boards))]
        for host, board in zip(hosts, boards):
            board.write_commands(folder / host)
        (folder / "look.yml").write_text(PLAYBOOK)

        variables = {"node_version": version, "ansible_python_interpreter": sys.executable}
        command = [Path(sys.executable).with_name("ansible-playbook"), folder / "look.yml", "--connection", "local"]
        command += ["--inventory", ",".join(hosts) + ",", "--extra-vars", json.dumps(variables)]
        environment = os.environ | {
            "ANSIBLE_COLLECTIONS_PATH": str(COLLECTION / "collections"),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        return subprocess.run(
            command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )


class Floor(unittest.TestCase):
    def assert_refused(self, boards: list[Board]) -> None:
        done = inspect(boards)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(REFUSAL, done.stdout)
        self.assertIn("`sudo systemctl restart rusty-kv` on all of them", done.stdout)

    def assert_accepted(self, boards: list[Board], version: str = "latest") -> None:
        done = inspect(boards, version)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_floor_is_that_of_the_programs(self):
        source = (COLLECTION.parent / "crates/shared/rules/src/floor.rs").read_text()
        self.assertEqual(re.findall(r"const LEVEL: u32 = (\d+);", source), [str(node_info.FLOOR)])

    def test_level_is_read_from_the_status(self):
        cases = {
            "0.1.0": (status(None, None), True),
            "old nodes without a leader": (status(9, 9, has_leader=False), True),
            "held back by a member that is down": (status(11, 12), True),
            "at the floor": (status(12, 12), False),
            "just started": (status(0, 12, has_leader=False), None),
        }
        for name, (printed, expected) in cases.items():
            with self.subTest(name):
                self.assertIs(node_info.is_below_floor(printed), expected)

    def test_old_cluster_is_refused(self):
        self.assert_refused([Board("0.5.0", status(9, 9)), Board("0.5.0", None, pid=0)])

    def test_old_nodes_are_not_restarted_in_turn_once_the_packages_are_installed(self):
        with tempfile.TemporaryDirectory() as folder:
            program = Path(folder) / "cat"
            program.write_bytes(Path("/bin/cat").read_bytes())
            program.chmod(0o755)
            with subprocess.Popen([program], stdin=subprocess.PIPE) as node:
                program.unlink()
                self.assert_refused([Board(NEW, status(9, 9), node.pid)])

    def test_old_cluster_may_keep_its_version(self):
        self.assert_accepted([Board("0.5.0", status(9, 9))], version="")

    def test_only_member_is_upgraded(self):
        self.assert_accepted([Board("0.5.0", status(9, 9, members=1))])

    def test_board_that_missed_the_upgrade_is_upgraded(self):
        self.assert_accepted([Board(NEW, status(12, 12)), Board("0.5.0", status(9, 9, has_leader=False))])

    def test_boards_that_show_no_level_are_not_refused(self):
        blank = status(0, 9, members=0, has_leader=False) | {"cluster_id": ""}
        self.assert_accepted([Board("0.5.0", None, pid=0), Board("0.5.0", None), Board("0.5.0", blank)])

"""Runs the loop of the module `cluster_wait` against a scripted command line, on a simulated clock."""

import json
import subprocess
import unittest
from unittest import mock

from plugins.modules import cluster_wait

PATIENCE_S = 300
HOUR_S = 3_600
DONE_AT_S = 10 * HOUR_S
COMMAND = ["wait", "--healthy"]


class Cluster:
    """A cluster whose learner becomes a voter at `DONE_AT_S`. `report` gives the learner's figures at each second."""

    def __init__(self, report, lost=()):
        self.report = report
        self.lost = list(lost)
        self.now = 0

    def monotonic(self):
        return self.now

    def sleep(self, seconds):
        self.now += seconds

    def cli(self, *args):
        if args[-1] != "status":
            self.now += int(args[1].removesuffix("s"))
            return subprocess.CompletedProcess(args, 0 if self.now >= DONE_AT_S else 3, "", "timed out")

        learner = {"node_id": "4", "name": "pi4", "reachable": True, "snapshot_under_way": False}
        learner |= {"intent": "promote" if self.now < DONE_AT_S else "stay", "blobs_missing": 0, "free_bytes": 1 << 40}
        members = [learner | self.report(self.now), {"node_id": "2", "name": "pi2", "reachable": False}]
        status = {"verdict": "healthy", "why": [], "members": members, "blobs_lost": self.lost}
        return subprocess.CompletedProcess(args, 0, json.dumps(status), "")

    def wait(self, command):
        with mock.patch.multiple(cluster_wait, cli=self.cli, time=self):
            return cluster_wait.wait(command, PATIENCE_S)


def filling(now, bytes_per_s=100_000):
    return {"free_bytes": (1 << 40) - now * bytes_per_s}


class ClusterWait(unittest.TestCase):
    def test_waits_for_hours_while_a_refill_advances(self):
        refills = {
            "files": lambda now: {"blobs_missing": 2 * DONE_AT_S - now},
            "entries": lambda now: {"lag": 2 * DONE_AT_S - now},
            "a snapshot": lambda now: {"snapshot_under_way": True} | filling(now),
            "one video": lambda now: {"blobs_missing": 1} | filling(now),
            "a snapshot, then files": lambda now: (
                {"snapshot_under_way": True} if now < PATIENCE_S else {"blobs_missing": 2 * DONE_AT_S - now}
            ),
            "a late first answer": lambda now: {"reachable": now > 100, "blobs_missing": 2 * DONE_AT_S - now},
            "rare answers": lambda now: {
                "reachable": now % cluster_wait.STATUS_TRIES == 0,
                "blobs_missing": 2 * DONE_AT_S - now,
            },
        }
        for name, report in refills.items():
            for command in (COMMAND, None):
                with self.subTest(name, command=command):
                    self.assertEqual(Cluster(report).wait(command)["rc"], 0)

    def test_fails_within_two_rounds_of_a_stall(self):
        too_slow = cluster_wait.STORED_MIN_BYTES // PATIENCE_S // 2
        stalls = {
            "files": (HOUR_S, lambda now: {"blobs_missing": DONE_AT_S - min(now, HOUR_S)}),
            "a board that dies": (HOUR_S, lambda now: {"reachable": now < HOUR_S, "blobs_missing": DONE_AT_S - now}),
            "a snapshot that begins again": (
                HOUR_S,
                lambda now: {"snapshot_under_way": True} | filling(now % HOUR_S),
            ),
            "only the journal grows": (0, lambda now: {"snapshot_under_way": True} | filling(now, too_slow)),
            "only new uploads arrive": (0, filling),
        }
        for name, (stalled_at, report) in stalls.items():
            for command in (COMMAND, None):
                with self.subTest(name, command=command):
                    cluster = Cluster(report)
                    self.assertEqual(cluster.wait(command)["msg"], "no board has advanced for 300 s")
                    self.assertLess(cluster.now - stalled_at, 2.1 * PATIENCE_S)

    def test_uploads_beside_a_lost_file_are_no_advance(self):
        result = Cluster(lambda now: {"blobs_missing": 1} | filling(now), lost=[{"hash": "07"}]).wait(None)
        self.assertEqual((result["rounds"], result["stderr"]), (1, "pi4 is not a voter yet"))

    def test_refusal_is_not_repeated(self):
        cluster = Cluster(lambda now: {"blobs_missing": DONE_AT_S - now})
        answer = cluster.cli
        cluster.cli = lambda *args: answer(*args) if args[-1] == "status" else answer("--timeout", "15s")
        result = cluster.wait(COMMAND)
        self.assertEqual((result["rc"], result["rounds"]), (3, 1))

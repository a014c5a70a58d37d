"""Upgrades a released version's cluster one node at a time, inside the sandbox. Meanwhile both versions lead, and each
version's client reads what the other has written. Exits with a message at the first step that fails.

    mixed.py HOME SERVER CLIENT SHIM OLD_SERVER OLD_CLIENT
"""

from __future__ import annotations

import random
import subprocess
import sys
from pathlib import Path

from sandbox import STEP_TIMEOUT_S, Shell

NODES = (1, 2, 3)
# The folder with the released programs, in the shell's home.
OLD = "old"
OLD_CLIENT = f"{OLD}/kv"
NEW_CLIENT = "kv"
# Values above 64 KiB are replicated outside of the log.
VALUE_BYTES = (100, 300_000)
# More than a node streams to a peer, so that the others are pushed from its disk.
SLOW_UPLOADS = 12
# An upload from a pipe ends with its leader, and a busy machine may bring an election.
SLOW_UPLOAD_ATTEMPTS = 5
# Long enough for elections on a busy machine. It ends before the step's timeout, so that the client gives its reason.
CLIENT_TIMEOUT_S = 60
REPORTED_LOG_LINES = 10


def addresses(*nodes: int) -> str:
    return ",".join(f"127.0.0.1:{5100 + node}" for node in nodes)


def client_at(client: str, *nodes: int) -> str:
    return f"{client} --addr {addresses(*nodes)} --timeout {CLIENT_TIMEOUT_S}s"


def peers_of(node: int) -> list[int]:
    return [peer for peer in NODES if peer != node]


class Cluster:
    def __init__(self, shell: Shell) -> None:
        self.shell = shell
        self.upgraded: list[int] = []
        # Each key's value is in the file of that name.
        self.keys: list[str] = []

    def run(self, command: str) -> None:
        try:
            done = self.shell.run(command)
            if done.returncode == 0:
                return
            fault = f"exit code {done.returncode}: {(done.stdout + done.stderr).decode(errors='replace')}"
        except subprocess.TimeoutExpired:
            fault = f"still running after {STEP_TIMEOUT_S} s"
        logs = self.shell.run(f"tail -n {REPORTED_LOG_LINES} n?.log").stdout.decode()
        sys.exit(f"with {len(self.upgraded)} of {len(NODES)} nodes upgraded: {command}\n{fault}\n{logs}")

    def start(self, node: int) -> None:
        command = f"start {node} --peers {addresses(*peers_of(node))}"
        self.run(command if node in self.upgraded else f"PATH=$HOME/{OLD}:$PATH {command}")

    def await_healthy(self) -> None:
        self.run(f"{client_at(OLD_CLIENT, *NODES)} wait --healthy")

    def write(self, client: str, node: int, name: str) -> list[str]:
        """Stores a value of each size, and returns their keys."""
        sizes = {f"{name}-{size}-bytes": size for size in VALUE_BYTES}
        for key, size in sizes.items():
            (self.shell.home / key).write_bytes(random.Random(key).randbytes(size))
            self.run(f"{client_at(client, node)} upload {key} {key}")
        self.keys.extend(sizes)
        return list(sizes)

    def check_values(self, client: str, keys: list[str]) -> None:
        for node in NODES:
            for key in keys:
                self.run(f"{client_at(client, node)} get {key} | cmp - {key}")

    def upgrade(self, node: int) -> None:
        """The node misses some writes, so that it has to catch up with a leader that is old, if one is left."""
        leader = peers_of(node)[-1]
        self.make_leader(leader)
        self.run(f"stop {node}")
        self.write(OLD_CLIENT, leader, f"without-n{node}")
        self.upgraded.append(node)
        self.start(node)
        self.await_healthy()

    def make_leader(self, node: int) -> None:
        # A transfer is given up after one election timeout, which a busy machine may miss.
        self.run(f"eventually {client_at(NEW_CLIENT, *NODES)} leader transfer n{node}")

    def check_clients(self, leader: int, follower: int) -> None:
        self.make_leader(leader)
        name = f"{len(self.upgraded)}-upgraded-n{leader}-leads"
        by_old = self.write(OLD_CLIENT, follower, f"{name}-old-client")
        self.check_values(NEW_CLIENT, by_old)
        by_new = self.write(NEW_CLIENT, follower, f"{name}-new-client")
        self.check_values(OLD_CLIENT, by_new)

    def check_slow_uploads(self, leader: int) -> None:
        """The new leader stores a picture beside uploads whose senders pause, and the old nodes get all of them."""
        client = client_at(NEW_CLIENT, leader)
        numbers = f"$(seq {SLOW_UPLOADS})"
        video = "{ echo $n; filled 900000 v; flock -s pause echo end; }"
        attempt = f"""
            role() {{ grep -E 'this node leads|follows a leader|no leader is known' n{leader}.log | tail -1; }}
            first_role=$(role)
            still_leads() {{ [[ $first_role = *leads* && $(role) = "$first_role" ]]; }}
            exec 9>pause && flock 9
            for n in {numbers}; do {video} 9>&- | {client} upload video-$n - 9>&- & uploads+=($!); done
            while still_leads && (($(ls n{leader}/blobs/tmp | wc -l) < {SLOW_UPLOADS})); do sleep 0.1; done
            filled 300000 p | {client} upload picture - || failed=yes
            flock -u 9
            for upload in "${{uploads[@]}}"; do wait $upload || failed=yes; done
            if still_leads; then [[ -z $failed ]] && touch stored; fi
        """
        for _ in range(SLOW_UPLOAD_ATTEMPTS):
            self.make_leader(leader)
            self.run(attempt)
            if (self.shell.home / "stored").exists():
                break
        self.run("test -e stored")

        self.run(f"stop {leader}")
        old_nodes = client_at(OLD_CLIENT, *peers_of(leader))
        self.run(f"for n in {numbers}; do {video} >video && {old_nodes} get video-$n | cmp - video || exit; done")
        self.start(leader)
        self.await_healthy()


def cluster_from_arguments() -> Cluster:
    home, server, client, shim, old_server, old_client = map(Path, sys.argv[1:])
    cluster = Cluster(Shell(home, server, client, shim))
    (home / OLD).mkdir()
    (home / OLD / "kvd").symlink_to(old_server)
    (home / OLD_CLIENT).symlink_to(old_client)
    return cluster


def main() -> None:
    cluster = cluster_from_arguments()
    for node in NODES:
        cluster.start(node)
    cluster.await_healthy()
    cluster.run(f"await_level {OLD_CLIENT}")
    cluster.write(OLD_CLIENT, NODES[0], "before")

    *others, last = NODES
    for node in others:
        cluster.upgrade(node)
        cluster.check_clients(leader=last, follower=node)
        cluster.check_clients(leader=node, follower=last)
        if len(cluster.upgraded) == 1:
            cluster.check_slow_uploads(leader=node)

    cluster.upgrade(last)
    cluster.run(f"await_level {NEW_CLIENT}")
    cluster.check_clients(leader=last, follower=others[0])
    cluster.check_values(NEW_CLIENT, cluster.keys)


if __name__ == "__main__":
    main()

"""Runs a cluster with nodes of the latest release and new ones, inside the sandbox. Exits with a message at the first
step that fails.

    mixed.py HOME SERVER CLIENT SHIM OLD_SERVER OLD_CLIENT SCENARIO
"""

from __future__ import annotations

import itertools
import random
import re
import shlex
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import unquote

import script
from sandbox import STEP_TIMEOUT_S, Shell

NODES = (1, 2, 3)
# The prelude's `start` adds the number of the node to this port.
BASE_PORT = 5100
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
# The prefix of the keys that are written during restarts, and the folder with their values.
BACKGROUND = "background"
WRITER_PAUSE_S = 0.05
# How many plain gRPC writes a starting node must acknowledge.
PLAIN_WRITES = 10
GRPC_OK = "grpc-status: 0\n"
# A released node refuses plain writes with these words until it knows a leader and a feature level above 0.
NOT_READY = re.compile("belongs to no cluster yet|no leader is known|leads at")
# The data of 0.5.0, at feature level 9, and the port that it has stored for each node.
DATA_BELOW_FLOOR = script.ROOT / "9015f8b.tar.xz"
# The data of 0.10.0, at feature level 11, which has the same ports.
DATA_ONE_BELOW_FLOOR = script.ROOT / "8ca9bcc.tar.xz"
STORED_PORTS = {1: 42_051, 2: 42_052, 3: 42_053}


def addresses(*nodes: int) -> str:
    return ",".join(f"127.0.0.1:{BASE_PORT + node}" for node in nodes)


def client_at(client: str, *nodes: int) -> str:
    return f"{client} --addr {addresses(*nodes)} --timeout {CLIENT_TIMEOUT_S}s"


def peers_of(node: int) -> list[int]:
    return [peer for peer in NODES if peer != node]


def set_request(key: str) -> bytes:
    """The body of a gRPC call of `Kv.Set` whose value equals its key. The key must be shorter than 128 bytes."""
    message = b"".join(bytes([field << 3 | 2, len(key)]) + key.encode() for field in (1, 2))
    return b"\0" + len(message).to_bytes(4, "big") + message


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
        sys.exit(f"with the new version on the nodes {self.upgraded}: {command}\n{fault}\n{logs}")

    def start(self, node: int, flags: str = "") -> None:
        """Without flags, the node forms a cluster with the other `NODES`."""
        command = f"start {node} {flags or '--peers ' + addresses(*peers_of(node))}"
        self.run(command if node in self.upgraded else f"PATH=$HOME/{OLD}:$PATH {command}")

    def start_at(self, port: int, node: int, flags: str = "", may_lead: bool | None = None) -> None:
        """Starts a node on any port. Unless it may lead, it waits so long before an election that another one wins.
        By default, only a new node may."""
        is_new = node in self.upgraded
        program = "kvd" if is_new else f"{OLD}/kvd"
        election_ms = "2000-3000" if (is_new if may_lead is None else may_lead) else "20000-30000"
        flags += f" --port {port} --name n{node} --data-dir n{node} --interface lo --election-ms {election_ms}"
        self.run(f"{program} {flags} >n{node}.log 2>&1 & echo $! >n{node}.pid")

    def unpack(self, archive: Path) -> None:
        """Gives the nodes the data of a release's open cluster. They must then run at the `STORED_PORTS`."""
        self.run(f"tar --extract --no-same-owner --strip-components 1 --file {shlex.quote(str(archive))} open")

    def check_refusal(self, command: str, *phrases: str) -> None:
        """The command must fail, and print all of the phrases."""
        self.run(f"! {command} >refusal 2>&1")
        for phrase in phrases:
            self.run(f"grep -qF -e {shlex.quote(phrase)} refusal || ! cat refusal")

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

    @contextmanager
    def under_writes(self) -> Iterator[None]:
        """Both clients write values of each size meanwhile, and none of these writes may fail."""
        (self.shell.home / BACKGROUND).mkdir(exist_ok=True)
        is_over = threading.Event()

        def write_until_over(client: str, name: str) -> None:
            for number, size in enumerate(itertools.cycle(VALUE_BYTES)):
                key = f"{BACKGROUND}/{name}-{number}"
                (self.shell.home / key).write_bytes(random.Random(key).randbytes(size))
                self.run(f"{client_at(client, *NODES)} upload {key} {key}")
                if is_over.wait(WRITER_PAUSE_S):
                    return

        with ThreadPoolExecutor() as pool:
            clients = {"old": OLD_CLIENT, "new": NEW_CLIENT}
            writers = [
                pool.submit(write_until_over, client, f"{len(self.upgraded)}-upgraded-{name}-client")
                for name, client in clients.items()
            ]
            try:
                yield
            finally:
                is_over.set()
            for writer in writers:
                writer.result()

    def check_background_values(self) -> None:
        for node in NODES:
            download = f"{client_at(NEW_CLIENT, node)} download {BACKGROUND}/ from-n{node}"
            self.run(f"{download} && diff --recursive {BACKGROUND} from-n{node}")

    def upgrade(self, node: int, leader: int) -> None:
        """Restarts the node with the new version, under writes. It misses some, so that it has to catch up."""
        self.make_leader(leader)
        with self.under_writes():
            self.run(f"stop {node}")
            self.write(OLD_CLIENT, peers_of(node)[-1], f"without-n{node}")
            self.upgraded.append(node)
            self.start(node)
            self.await_healthy()

    def set_by_plain_grpc(self, address: str, key: str) -> str:
        """Makes one call, which follows no redirect, and returns the headers and trailers of its response."""
        (self.shell.home / "request").write_bytes(set_request(key))
        self.run(
            "curl -sS --http2-prior-knowledge -H content-type:application/grpc -H te:trailers --data-binary @request "
            f"-H grpc-timeout:{CLIENT_TIMEOUT_S}S -D headers -o response http://{address}/rustykv.v1.Kv/Set"
        )
        return unquote((self.shell.home / "headers").read_text())

    @contextmanager
    def under_first_writes(self, address: str) -> Iterator[None]:
        """Writes by plain gRPC and with the old client through a node that has no leader yet. The block must give it one."""
        client = f"{OLD_CLIENT} --addr {address} --timeout {CLIENT_TIMEOUT_S}s"
        plain_keys = [f"plain-{number}" for number in range(PLAIN_WRITES)]

        def write_plain() -> None:
            deadline = time.monotonic() + STEP_TIMEOUT_S
            for key in plain_keys:
                response = self.set_by_plain_grpc(address, key)
                while key == plain_keys[0] and NOT_READY.search(response) and time.monotonic() < deadline:
                    response = self.set_by_plain_grpc(address, key)
                if GRPC_OK not in response:
                    sys.exit(f"{address} did not store {key}:\n{response}")

        self.run(f"eventually {client} status")
        with ThreadPoolExecutor() as pool:
            writers = [pool.submit(write_plain), pool.submit(self.run, f"{client} set by-client by-client")]
            yield
            for writer in writers:
                writer.result()

        for key in [*plain_keys, "by-client"]:
            self.run(f"{client} get {key} | grep -x {key}")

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


def rolling_upgrade(cluster: Cluster) -> None:
    """Upgrades one node after the other. Meanwhile both versions lead, and each client reads the other's writes."""
    for node in NODES:
        cluster.start(node)
    cluster.await_healthy()
    cluster.run(f"await_level {OLD_CLIENT}")
    cluster.write(OLD_CLIENT, NODES[0], "before")

    *others, last = NODES
    for node in others:
        cluster.upgrade(node, leader=last)
        cluster.check_clients(leader=last, follower=node)
        cluster.check_clients(leader=node, follower=last)
        if len(cluster.upgraded) == 1:
            cluster.check_slow_uploads(leader=node)

    cluster.upgrade(last, leader=last)
    cluster.run(f"await_level {NEW_CLIENT}")
    cluster.check_clients(leader=last, follower=others[0])
    cluster.check_values(NEW_CLIENT, cluster.keys)
    cluster.check_background_values()


def old_node_joins(cluster: Cluster) -> None:
    """A fresh old node joins a new leader, and gets writes before it has learnt the feature level. An old
    member keeps that level low enough for it."""
    leader, newcomer, old_member = NODES
    cluster.upgraded.append(leader)
    cluster.start(leader, "--expect 2")
    cluster.start_at(BASE_PORT + old_member, old_member, "--expect 2")
    cluster.run(f"{client_at(NEW_CLIENT, leader)} wait --healthy")

    cluster.start(newcomer, "--expect 3")
    with cluster.under_first_writes(addresses(newcomer)):
        cluster.run(f"eventually {client_at(NEW_CLIENT, leader)} member add n{newcomer}")


def old_node_forms_cluster(cluster: Cluster) -> None:
    """A fresh old node forms a cluster with two new ones, and gets writes from the first election on."""
    old, *new = NODES
    cluster.upgraded.extend(new)
    cluster.start_at(BASE_PORT + old, old, f"--peers {addresses(*new)}")
    with cluster.under_first_writes(addresses(old)):
        for node in new:
            cluster.start(node)
    cluster.await_healthy()


def old_node_relays_below_floor(cluster: Cluster) -> None:
    """An old node relays writes by the rules of its data's feature level, until it notices that a new leader has
    raised the level to the floor."""
    old, *new = NODES
    cluster.upgraded.extend(new)
    cluster.unpack(DATA_BELOW_FLOOR)

    cluster.start_at(STORED_PORTS[old], old)
    with cluster.under_first_writes(f"127.0.0.1:{STORED_PORTS[old]}"):
        for node in new:
            cluster.start_at(STORED_PORTS[node], node)


def dead_board_holds_level(cluster: Cluster) -> None:
    """A board that died before the upgrade to the latest release keeps the other two below the floor. The new
    programs say so, and the cluster goes on once its leader is upgraded."""
    leader, follower, dead = NODES

    def at(client: str, *nodes: int) -> str:
        stored = ",".join(f"127.0.0.1:{STORED_PORTS[node]}" for node in nodes)
        return f"{client} --addr {stored} --timeout {CLIENT_TIMEOUT_S}s"

    def start(node: int) -> None:
        cluster.start_at(STORED_PORTS[node], node, may_lead=True)

    def upgrade(node: int, may_lead: bool) -> None:
        cluster.run(f"stop {node}")
        cluster.upgraded.append(node)
        cluster.start_at(STORED_PORTS[node], node, may_lead=may_lead)

    cluster.unpack(DATA_ONE_BELOW_FLOOR)
    start(leader)
    start(follower)
    cluster.run(f"eventually {at(OLD_CLIENT, leader, follower)} leader transfer n{leader}")
    cluster.run(f"filled {max(VALUE_BYTES)} v >large && {at(OLD_CLIENT, leader)} upload before large")
    cluster.run(f"{at(OLD_CLIENT, leader)} list >keys")
    held = "stays at feature level 11 because of"
    cluster.check_refusal(f"{at(NEW_CLIENT, leader)} can-stop n{follower}", held, "(no answer)", "on all of them")

    # The old node must stay the leader, because a new one would raise the level at once.
    upgrade(follower, may_lead=False)
    cluster.run(f"eventually grep -F 'waits for feature level 12' n{follower}.log")
    cluster.run(f"{at(NEW_CLIENT, follower)} status >status 2>&1; grep -F 'restart the leader' status")
    cluster.run(f"{at(OLD_CLIENT, leader)} set between written")

    upgrade(leader, may_lead=True)
    cluster.run(f"{at(NEW_CLIENT, follower)} get between | grep -x written && {at(NEW_CLIENT, leader)} delete between")

    # The old version supports the floor, so the dead board may return with it.
    start(dead)
    cluster.run(f"{at(NEW_CLIENT, *NODES)} wait --healthy")
    for node in NODES:
        cluster.run(f"{at(NEW_CLIENT, node)} list | cmp - keys && {at(NEW_CLIENT, node)} get before | cmp - large")
    cluster.run(f"(($({at(NEW_CLIENT, leader)} -o json status | field feature_level) >= 12))")


SCENARIOS = {
    scenario.__name__: scenario
    for scenario in (
        rolling_upgrade,
        old_node_joins,
        old_node_forms_cluster,
        old_node_relays_below_floor,
        dead_board_holds_level,
    )
}


def main() -> None:
    *paths, scenario = sys.argv[1:]
    home, server, client, shim, old_server, old_client = map(Path, paths)
    shell = Shell(home, server, client, shim)
    (home / OLD).mkdir()
    (home / OLD / "kvd").symlink_to(old_server)
    (home / OLD_CLIENT).symlink_to(old_client)

    SCENARIOS[scenario](Cluster(shell))


if __name__ == "__main__":
    main()

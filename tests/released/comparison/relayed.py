"""Plain gRPC writes at the followers of a closed cluster, in which two nodes are too old for the stream of relayed
writes. A time to live gets a redirect, and a revoked login is refused if the follower or the leader is new. Runs
inside the sandbox.

    relayed.py HOME SERVER CLIENT SHIM OLD_SERVER OLD_CLIENT
"""

from __future__ import annotations

import sys
from urllib.parse import unquote

from mixed import CLIENT_TIMEOUT_S, NEW_CLIENT, NODES, OLD, Cluster, addresses, client_at, cluster_from_arguments

OLD_NODE = 1
NEW_NODE = 3
DONE = "grpc-status: 0"


def root_at(node: int) -> str:
    return f"env -u RUSTY_KV_ADDR RUSTY_KV_SOCKET=$HOME/n{node}/control.sock kv --timeout {CLIENT_TIMEOUT_S}s"


def field(number: int, value: bytes | int) -> bytes:
    """A field of a protobuf message. Its value or length must be below 128."""
    if isinstance(value, int):
        return bytes([number << 3, value])
    return bytes([number << 3 | 2, len(value)]) + value


def form(cluster: Cluster) -> None:
    cluster.upgraded.append(NEW_NODE)
    for node in NODES:
        path = "$PATH" if node == NEW_NODE else f"$HOME/{OLD}:$PATH"
        cluster.run(f"PATH={path} HUNG_WHEN=$HOME/n{node}.hung start {node}")
        cluster.run(f"eventually test -S n{node}/control.sock")
    cluster.run(f"{root_at(OLD_NODE)} cluster create | grep -o 'rkv1[^ ]*' >token")
    for node in NODES[1:]:
        cluster.run(f"eventually {root_at(node)} cluster join $(cat token) --addr {addresses(OLD_NODE)}")
    cluster.run(f"kv login $({root_at(OLD_NODE)} -o json token new --client --role admin | field token)")
    cluster.await_healthy()
    for node in NODES:
        # This makes the node look up the feature level.
        cluster.run(f"eventually {client_at(NEW_CLIENT, node)} login list")


class Program:
    """A gRPC client with a login of its own, which follows no redirect."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster = cluster
        self.name = name
        cluster.run(f"kv -o json token new --client --name {name} | field token >token")
        cluster.run(f"mkdir {name} && HOME=$PWD/{name} && kv login $(cat token) && kv login export {name}/tls")

    def expect(self, text: str, node: int, method: str, message: bytes) -> None:
        """Makes a call, whose status or error message must contain the text."""
        home = self.cluster.shell.home
        (home / "request").write_bytes(b"\0" + len(message).to_bytes(4, "big") + message)
        tls = f"{self.name}/tls"
        self.cluster.run(
            f"curl -sS --http2 --cacert {tls}/ca.pem --cert {tls}/cert.pem --key {tls}/key.pem "
            f"--connect-to ::{addresses(node)} -H content-type:application/grpc -H te:trailers --data-binary @request "
            f"-H grpc-timeout:5S -D headers -o response https://$(cat {tls}/server-name)/rustykv.v1.{method}"
        )
        headers = unquote((home / "headers").read_text())
        if text not in headers:
            sys.exit(f"{method} of {self.name} at n{node}: expected '{text}', but got:\n{headers}")


def check_time_to_live(cluster: Cluster) -> None:
    cluster.make_leader(OLD_NODE)
    program = Program(cluster, "registering")
    transact = field(2, field(1, b"expiring") + field(2, b"1") + field(3, 120))
    redirect = f"leads at {addresses(OLD_NODE)}"
    program.expect(redirect, NEW_NODE, "Keys/Transact", transact)
    program.expect(DONE, OLD_NODE, "Keys/Transact", transact)
    program.expect(redirect, NEW_NODE, "Kv/Copy", field(1, b"expiring") + field(3, b"copy"))


def check_revoked_login(cluster: Cluster, leader: int, follower: int, refusal: str) -> None:
    cluster.make_leader(leader)
    program = Program(cluster, f"at-n{follower}")
    program.expect(DONE, follower, "Kv/Set", field(1, b"key") + field(2, b"before"))
    cluster.run(f"touch n{follower}.hung")
    cluster.run(f"{client_at(NEW_CLIENT, leader)} login revoke {program.name}")
    program.expect(refusal, follower, "Kv/Set", field(1, b"key") + field(2, b"after"))
    # The follower still does not know of the revocation.
    program.expect(DONE, follower, "Admin/Status", b"")
    cluster.run(f"rm n{follower}.hung")
    cluster.await_healthy()
    cluster.run("kv get key | grep -x before")


def main() -> None:
    cluster = cluster_from_arguments()
    form(cluster)
    # The new follower cannot catch up, so the write runs into its deadline.
    check_revoked_login(cluster, leader=OLD_NODE, follower=NEW_NODE, refusal="grpc-message")
    check_revoked_login(cluster, leader=NEW_NODE, follower=OLD_NODE, refusal="this login was revoked")
    check_time_to_live(cluster)


if __name__ == "__main__":
    main()

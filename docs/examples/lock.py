"""Runs a command while this machine holds a lock of a rusty-kv cluster.

    python3 lock.py HOST:PORT,HOST:PORT,... NAME COMMAND...

The cluster's shared address is enough. This needs cluster.py, which describes the setup
and follows a node's redirect to the leader.
Unlike `rusty-kv lock`, this covers only the command itself, not what it starts: a
script should end with `exec`.
"""

import contextlib
import os
import secrets
import signal
import socket
import subprocess
import sys
import time

import grpc
from cluster import Cluster, run

LEASE_S = 30
RENEW_INTERVAL_S = 5
FREE_TIMEOUT_S = 5


def free(cluster: Cluster, name: str, fence: int) -> None:
    """Gives the lock back. If no node answers, it ends with its lease."""
    with contextlib.suppress(grpc.RpcError, OSError):
        cluster.call("Locks/FreeLock", time.monotonic() + FREE_TIMEOUT_S, name=name, fence=fence)


def main() -> int:
    if len(sys.argv) < 4:
        print("usage: lock.py HOST:PORT,HOST:PORT,... NAME COMMAND...", file=sys.stderr)
        return 2
    addresses, name, *command = sys.argv[1:]
    cluster = Cluster(addresses.split(","))
    wanted = {
        "name": name,
        "holder": secrets.token_bytes(16),
        "who": socket.gethostname(),
        "lease_s": LEASE_S,
        "wait_s": RENEW_INTERVAL_S,
    }
    while True:
        # The lease counts from before the request.
        renewed = time.monotonic()
        answer = cluster.call("Locks/TakeLock", renewed + LEASE_S / 3, **wanted)
        if answer.taken:
            break
    fence = answer.lock.fence
    environment = {**os.environ, "RUSTY_KV_FENCE": str(fence)}
    try:
        program = subprocess.Popen(command, env=environment)
    except OSError as error:
        free(cluster, name, fence)
        print(error, file=sys.stderr)
        return 125
    # The lock is renewed until the command has ended.
    signal.signal(signal.SIGTERM, lambda *_: program.terminate())
    while True:
        try:
            code = program.wait(RENEW_INTERVAL_S)
            break
        except subprocess.TimeoutExpired:
            sent = time.monotonic()
        try:
            until = renewed + LEASE_S * 3 / 4
            is_held = cluster.call("Locks/RenewLock", until, name=name, fence=fence).held
        except (grpc.RpcError, OSError):
            is_held = False
        if not is_held:
            # Others may get the lock at the end of the lease.
            program.kill()
            program.wait()
            return 124
        renewed = sent
    free(cluster, name, fence)
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    run(main)

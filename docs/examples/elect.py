"""Elects one of the programs that use the same key. Prints "elected FENCE" and "deposed FENCE".

    python3 elect.py HOST:PORT KEY NAME

HOST may be the cluster's shared address. This needs cluster.py, which describes the setup.
"""

import os
import secrets
import sys
import time

from cluster import Cluster, run

TTL_S = 30
# The rest of the time to live is for stopping the work, before another candidate can win.
LEASE_S = TTL_S * 3 / 4
RENEW_INTERVAL_S = 5
POLL_INTERVAL_S = 1


def campaign(cluster: Cluster, key: bytes, name: str) -> None:
    """Takes the key once it is absent, and returns when it is lost or another candidate was faster."""
    # Unlike a failed transaction, a read writes nothing to the cards.
    while cluster.call("Kv/Get", time.monotonic() + LEASE_S, key=key).HasField("meta"):
        time.sleep(POLL_INTERVAL_S)

    value = f"{name} {secrets.token_hex(16)}".encode()
    writes = [{"key": key, "value": value, "ttl_s": TTL_S}]
    is_absent = [{"key": key, "absent": True}]
    # Not the revision: a renewal whose response is lost changes that.
    is_ours = [{"key": key, "value": value}]

    # The lease counts from before the request. If we win and the response is lost, the key just expires.
    sent = time.monotonic()
    fence = cluster.call("Keys/Transact", sent + LEASE_S, conditions=is_absent, writes=writes).revision
    if not fence:
        return
    print("elected", fence, flush=True)  # Start the work here.
    try:
        while True:
            lease_end = sent + LEASE_S
            time.sleep(max(0, sent + RENEW_INTERVAL_S - time.monotonic()))
            sent = time.monotonic()
            if not cluster.call("Keys/Transact", lease_end, conditions=is_ours, writes=writes).revision:
                return
    finally:
        print("deposed", fence, flush=True)  # Stop it here.


def main() -> int:
    if len(sys.argv) != 4:
        print("usage: elect.py HOST:PORT KEY NAME", file=sys.stderr)
        return 2
    cluster = Cluster([sys.argv[1]])
    while True:
        try:
            campaign(cluster, os.fsencode(sys.argv[2]), sys.argv[3])
        except TimeoutError as error:
            print(error, file=sys.stderr)


if __name__ == "__main__":
    run(main)

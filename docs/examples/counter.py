"""Counts up to a number in a key of a rusty-kv cluster, with set, get and compare-and-set.

    python3 counter.py HOST:PORT KEY NUMBER

HOST may be the cluster's shared address. This needs cluster.py, which describes the setup.
"""

import os
import sys
import time

from cluster import Cluster, run

WRITE_RESULT_DONE = 1
GIVE_UP_S = 60
PAUSE_S = 0.2


def count(cluster: Cluster, key: bytes, last: int) -> None:
    """Prints each number that this process is sure to have written."""
    cluster.call("Kv/Set", time.monotonic() + GIVE_UP_S, key=key, value=b"0", condition={"absent": True})
    while True:
        until = time.monotonic() + GIVE_UP_S
        found = cluster.call("Kv/Get", until, key=key)
        number = int(found.value) + 1
        if number > last:
            return
        unchanged = {"revision": found.meta.modify_revision}
        written = cluster.call("Kv/Set", until, key=key, value=b"%d" % number, condition=unchanged)
        if written.result == WRITE_RESULT_DONE:
            print(number, flush=True)
        time.sleep(PAUSE_S)


def main() -> int:
    if len(sys.argv) != 4 or not sys.argv[3].isdigit():
        print("usage: counter.py HOST:PORT KEY NUMBER", file=sys.stderr)
        return 2
    count(Cluster([sys.argv[1]]), os.fsencode(sys.argv[2]), int(sys.argv[3]))
    return 0


if __name__ == "__main__":
    run(main)

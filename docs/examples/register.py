"""Registers a service in a key that expires when this program is gone.

    python3 register.py HOST:PORT KEY VALUE

HOST may be the cluster's shared address. This needs cluster.py, which describes the setup.
"""

import os
import sys
import time
from typing import NoReturn

from cluster import Cluster, run

TTL_S = 30
RENEW_INTERVAL_S = 5


def register(cluster: Cluster, key: bytes, value: bytes) -> NoReturn:
    """Each write restarts the time to live, or brings the key back after a long outage."""
    write = {"key": key, "value": value, "ttl_s": TTL_S}
    while True:
        try:
            cluster.call("Keys/Transact", time.monotonic() + RENEW_INTERVAL_S, writes=[write])
            time.sleep(RENEW_INTERVAL_S)
        except TimeoutError as error:
            print(error, file=sys.stderr)


def main() -> int:
    if len(sys.argv) != 4:
        print("usage: register.py HOST:PORT KEY VALUE", file=sys.stderr)
        return 2
    register(Cluster([sys.argv[1]]), os.fsencode(sys.argv[2]), os.fsencode(sys.argv[3]))


if __name__ == "__main__":
    run(main)

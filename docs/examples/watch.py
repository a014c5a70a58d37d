"""Prints every change of the keys with a prefix, whichever node fails meanwhile.

    python3 watch.py PREFIX HOST:PORT...

The cluster's shared address is enough. This needs cluster.py, which describes the setup
and turns on the keepalive that detects a dead board.
"""

import sys
from collections.abc import Iterator
from typing import Any

import grpc
from cluster import Cluster, run


def watch(prefix: bytes, addresses: list[str]) -> Iterator[Any]:
    """Yields the changes from now on: each once, in order, those of one revision together."""
    cluster = Cluster(addresses)
    after: int | None = None  # everything up to this revision has been yielded
    too_old = 0
    while True:
        changes: list[Any] = []
        try:
            for response in cluster.stream("Keys/Watch", prefix=prefix, after=after):
                too_old = 0
                changes += response.changes
                if response.complete:
                    yield from changes
                    changes = []
                    after = response.complete
        except grpc.RpcError as error:
            # This node does not know all changes since then; another one may.
            too_old += error.code() == grpc.StatusCode.OUT_OF_RANGE
            if too_old == len(addresses):
                raise
            cluster.reconnect(error)
            print(cluster.explain(error), file=sys.stderr)


def main() -> int:
    if len(sys.argv) < 3:
        print("usage: watch.py PREFIX HOST:PORT...", file=sys.stderr)
        return 2
    for change in watch(sys.argv[1].encode(), sys.argv[2:]):
        kind = "put" if change.HasField("meta") else "delete"
        print(change.revision, kind, change.key.decode(errors="replace"), flush=True)
    return 0


if __name__ == "__main__":
    run(main)

"""Prints every change of the keys with a prefix, whichever node fails meanwhile.

    pip install grpcio grpcio-reflection
    python watch.py photos/ pi1:50051 pi2:50051 pi3:50051

For a closed cluster, run `rusty-kv login export DIR`, and set RUSTY_KV_TLS=DIR.
The nodes describe their messages themselves, so no generated code is needed.
"""

import os
import sys
import time
from collections.abc import Iterator
from itertools import cycle
from pathlib import Path
from typing import Any

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

PING = [("grpc.keepalive_time_ms", 10_000), ("grpc.keepalive_timeout_ms", 5_000)]


def connect(address: str) -> grpc.Channel:
    """Uses the exported login in the directory $RUSTY_KV_TLS, if that is set."""
    directory = os.environ.get("RUSTY_KV_TLS")
    if not directory:
        return grpc.insecure_channel(address, PING)
    credentials = grpc.ssl_channel_credentials(
        root_certificates=Path(directory, "ca.pem").read_bytes(),
        private_key=Path(directory, "key.pem").read_bytes(),
        certificate_chain=Path(directory, "cert.pem").read_bytes(),
    )
    name = Path(directory, "server-name").read_text().strip()
    options = [*PING, ("grpc.ssl_target_name_override", name)]
    return grpc.secure_channel(address, credentials, options)


def message(pool: DescriptorPool, name: str) -> Any:
    """Returns the class of a message; its fields are those of proto/rustykv/v1/keys.proto."""
    return GetMessageClass(pool.FindMessageTypeByName(f"rustykv.v1.{name}"))


def watch(prefix: bytes, nodes: list[str]) -> Iterator[Any]:
    """Yields the changes from now on: each once, in order, those of one revision together."""
    after: int | None = None  # everything up to this revision has been yielded
    too_old = 0
    for node in cycle(nodes):
        with connect(node) as channel:
            try:
                grpc.channel_ready_future(channel).result(timeout=2)
                pool = DescriptorPool(ProtoReflectionDescriptorDatabase(channel))
                request = message(pool, "WatchRequest")
                response = message(pool, "WatchResponse")
                call = channel.unary_stream(
                    "/rustykv.v1.Keys/Watch",
                    request.SerializeToString,
                    response.FromString,
                )
                changes: list[Any] = []
                for answer in call(request(prefix=prefix, after=after)):
                    too_old = 0
                    changes += answer.changes
                    if answer.complete:
                        yield from changes
                        changes, after = [], answer.complete
            except grpc.FutureTimeoutError:
                print(f"{node} does not answer; a closed cluster needs a valid login in RUSTY_KV_TLS", file=sys.stderr)
            except grpc.RpcError as error:
                print(f"{node}: {error.details()}", file=sys.stderr)
                # This node does not know all changes since then; another one may.
                too_old += error.code() == grpc.StatusCode.OUT_OF_RANGE
                if too_old == len(nodes):
                    raise
        time.sleep(0.2)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        print("usage: watch.py PREFIX HOST:PORT...", file=sys.stderr)
        sys.exit(2)
    for change in watch(sys.argv[1].encode(), sys.argv[2:]):
        kind = "put" if change.HasField("meta") else "delete"
        print(change.revision, kind, change.key.decode(errors="replace"), flush=True)

"""Counts up to a number in a key of a rusty-kv cluster, with set, get and compare-and-set.

    pip install grpcio-reflection
    python3 counter.py HOST:PORT KEY NUMBER

Any node takes these calls, so HOST may be the cluster's shared address.
For a closed cluster, run `rusty-kv login export DIR`, and set RUSTY_KV_TLS=DIR.
The nodes describe their services themselves, so this needs no generated code.
"""

from __future__ import annotations

import os
import sys
import time
from pathlib import Path
from typing import Any

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

SERVICE = "rustykv.v1.Kv"
WRITE_RESULT_DONE = 1
TIMEOUT_S = 5
GIVE_UP_S = 60
PAUSE_S = 0.2
TRANSIENT = {
    grpc.StatusCode.UNAVAILABLE,
    grpc.StatusCode.RESOURCE_EXHAUSTED,
    grpc.StatusCode.DEADLINE_EXCEEDED,
    grpc.StatusCode.UNKNOWN,
}


def connect(address: str) -> grpc.Channel:
    """Uses the exported login in the directory $RUSTY_KV_TLS, if that is set."""
    directory = os.environ.get("RUSTY_KV_TLS")
    if not directory:
        return grpc.insecure_channel(address)
    credentials = grpc.ssl_channel_credentials(
        root_certificates=Path(directory, "ca.pem").read_bytes(),
        private_key=Path(directory, "key.pem").read_bytes(),
        certificate_chain=Path(directory, "cert.pem").read_bytes(),
    )
    name = Path(directory, "server-name").read_text().strip()
    options = [("grpc.ssl_target_name_override", name)]
    return grpc.secure_channel(address, credentials, options)


class Kv:
    """The keys at one address."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.channel = connect(address)
        pool = DescriptorPool(ProtoReflectionDescriptorDatabase(self.channel))
        self.methods = pool.FindServiceByName(SERVICE).methods_by_name

    def call(self, method: str, **fields: Any) -> Any:
        """Repeats a call that has failed. For a write, that is safe only with a condition."""
        request = GetMessageClass(self.methods[method].input_type)(**fields)
        response = GetMessageClass(self.methods[method].output_type)
        end = time.monotonic() + GIVE_UP_S
        while True:
            send: Any = self.channel.unary_unary(f"/{SERVICE}/{method}")
            try:
                return response.FromString(send(request.SerializeToString(), timeout=TIMEOUT_S))
            except grpc.RpcError as error:
                if error.code() not in TRANSIENT or time.monotonic() > end:
                    raise
            # A board that loses power does not close its connections.
            self.channel.close()
            time.sleep(PAUSE_S)
            self.channel = connect(self.address)


def count(kv: Kv, key: bytes, last: int) -> None:
    """Prints each number that this process is sure to have written."""
    kv.call("Set", key=key, value=b"0", condition={"absent": True})
    while True:
        found = kv.call("Get", key=key)
        number = int(found.value) + 1
        if number > last:
            return
        unchanged = {"revision": found.meta.modify_revision}
        written = kv.call("Set", key=key, value=b"%d" % number, condition=unchanged)
        if written.result == WRITE_RESULT_DONE:
            print(number, flush=True)
        time.sleep(PAUSE_S)


def main() -> int:
    if len(sys.argv) != 4 or not sys.argv[3].isdigit():
        print("usage: counter.py HOST:PORT KEY NUMBER", file=sys.stderr)
        return 2
    try:
        count(Kv(sys.argv[1]), os.fsencode(sys.argv[2]), int(sys.argv[3]))
    except (grpc.RpcError, OSError, ValueError) as error:
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())

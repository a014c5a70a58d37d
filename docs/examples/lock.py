"""Runs a command while this machine holds a lock of a rusty-kv cluster.

    pip install grpcio-reflection
    python3 lock.py HOST:PORT,HOST:PORT,... NAME COMMAND...

For a closed cluster, run `rusty-kv login export DIR`, and set RUSTY_KV_TLS=DIR.
The nodes describe their services themselves, so this needs no generated code.
Unlike `rusty-kv lock`, this covers only the command itself, not what it starts: a
script should end with `exec`.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import signal
import socket
import subprocess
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

SERVICE = "rustykv.v1.Locks"
LEASE_S = 30
RENEW_INTERVAL_S = 5
TIMEOUT_S = 2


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


class Locks:
    """The service of the node that leads."""

    def __init__(self, addresses: list[str]) -> None:
        self.nodes = [connect(address) for address in addresses]
        for node in self.nodes:
            try:
                pool = DescriptorPool(ProtoReflectionDescriptorDatabase(node))
                self.methods = pool.FindServiceByName(SERVICE).methods_by_name
                return
            except (grpc.RpcError, KeyError):
                continue
        sys.exit("no node answers there; a closed cluster needs a valid login in RUSTY_KV_TLS")

    def call(self, method: str, until: float, **fields: Any) -> Any:
        """Asks one node after the other, because only the leader answers."""
        request = GetMessageClass(self.methods[method].input_type)(**fields)
        response = GetMessageClass(self.methods[method].output_type)
        while True:
            send: Any = self.nodes[0].unary_unary(
                f"/{SERVICE}/{method}",
                request_serializer=lambda message: message.SerializeToString(),
                response_deserializer=response.FromString,
            )
            try:
                return send(request, timeout=fields.get("wait_s", 0) + TIMEOUT_S)
            except grpc.RpcError:
                if time.monotonic() > until:
                    raise
            self.nodes.append(self.nodes.pop(0))
            time.sleep(0.1)

    def free(self, name: str, fence: int) -> None:
        """Gives the lock back. If no node answers, it ends with its lease."""
        with contextlib.suppress(grpc.RpcError):
            self.call("FreeLock", time.monotonic() + TIMEOUT_S, name=name, fence=fence)


def main() -> int:
    if len(sys.argv) < 4:
        print("usage: lock.py HOST:PORT,HOST:PORT,... NAME COMMAND...", file=sys.stderr)
        return 2
    addresses, name, *command = sys.argv[1:]
    locks = Locks(addresses.split(","))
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
        answer = locks.call("TakeLock", renewed + LEASE_S / 3, **wanted)
        if answer.taken:
            break
    fence = answer.lock.fence
    environment = {**os.environ, "RUSTY_KV_FENCE": str(fence)}
    try:
        program = subprocess.Popen(command, env=environment)
    except OSError as error:
        locks.free(name, fence)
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
            is_held = locks.call("RenewLock", until, name=name, fence=fence).held
        except grpc.RpcError:
            is_held = False
        if not is_held:
            # Others may get the lock at the end of the lease.
            program.kill()
            program.wait()
            return 124
        renewed = sent
    locks.free(name, fence)
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    sys.exit(main())

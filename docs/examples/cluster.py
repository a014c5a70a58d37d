"""The connection to a rusty-kv cluster, which the examples beside this file share.

    pip install grpcio-reflection

For a closed cluster, run `rusty-kv login export DIR`, and set RUSTY_KV_TLS=DIR.
The nodes describe their services themselves, so this needs no generated code.
"""

from __future__ import annotations

import os
import re
import sys
import threading
import time
from collections.abc import Callable, Iterator
from itertools import cycle
from pathlib import Path
from typing import Any, NoReturn

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import (
    ProtoReflectionDescriptorDatabase,
)

ATTEMPT_S = 3
PAUSE_S = 0.2
# A board that loses power closes no connection. Without pings, a watch would wait for it forever.
KEEPALIVE = [
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.http2.max_pings_without_data", 0),
]
# Despite its name, this limits the time to connect, which is 20 s by default.
CONNECT_TIMEOUT = ("grpc.min_reconnect_backoff_ms", ATTEMPT_S * 1_000)
PERMANENT = {
    grpc.StatusCode.INVALID_ARGUMENT,
    grpc.StatusCode.PERMISSION_DENIED,
    grpc.StatusCode.UNAUTHENTICATED,
    grpc.StatusCode.UNIMPLEMENTED,
}
REDIRECT = re.compile(r"leads at (\S+)$")


def connect(address: str) -> grpc.Channel:
    """Uses the exported login in the directory $RUSTY_KV_TLS, if that is set."""
    options = [*KEEPALIVE, CONNECT_TIMEOUT]
    directory = os.environ.get("RUSTY_KV_TLS")
    if not directory:
        return grpc.insecure_channel(address, options)
    credentials = grpc.ssl_channel_credentials(
        root_certificates=Path(directory, "ca.pem").read_bytes(),
        private_key=Path(directory, "key.pem").read_bytes(),
        certificate_chain=Path(directory, "cert.pem").read_bytes(),
    )
    name = Path(directory, "server-name").read_text().strip()
    return grpc.secure_channel(address, credentials, [*options, ("grpc.ssl_target_name_override", name)])


class Cluster:
    """Calls methods such as "Kv/Get". Their fields are those of the files in proto/rustykv/v1.

    Threads can share it. So it does not close a channel, which would cancel the calls of the others, but leaves
    that to the garbage collector.
    """

    def __init__(self, addresses: list[str]) -> None:
        self.addresses = cycle(addresses)
        self.channel = connect(next(self.addresses))
        self.lock = threading.Lock()
        self.used = threading.local()
        self.services: dict[str, Any] = {}

    def call(self, method: str, until: float, **fields: Any) -> Any:
        """Repeats a failed call until time.monotonic() is `until`, and then raises TimeoutError.

        A failed write may have been executed, so it needs a condition unless it may happen twice.
        """
        failure = "no time is left"
        while (left_s := until - time.monotonic()) > 0:
            try:
                channel = self.used.channel = self.channel
                request, response = self.messages(method, channel)
                send = channel.unary_unary(f"/rustykv.v1.{method}", request.SerializeToString, response.FromString)
                return send(request(**fields), timeout=fields.get("wait_s", 0) + min(ATTEMPT_S, left_s))
            except grpc.RpcError as error:
                failure = self.explain(error)
                self.reconnect(error)
        raise TimeoutError(failure)

    def stream(self, method: str, **fields: Any) -> Iterator[Any]:
        """Yields the responses of one call."""
        channel = self.used.channel = self.channel
        request, response = self.messages(method, channel)
        send = channel.unary_stream(f"/rustykv.v1.{method}", request.SerializeToString, response.FromString)
        yield from send(request(**fields))

    def reconnect(self, error: grpc.RpcError) -> None:
        """Goes to the leader that the error names, or to the next address. Raises an error that would recur."""
        if error.code() in PERMANENT:
            raise error
        redirect = REDIRECT.search(error.details() or "")
        time.sleep(PAUSE_S)
        with self.lock:
            # Another thread may have left the failed node already.
            if self.channel is self.used.channel:
                self.channel = connect(redirect[1] if redirect else next(self.addresses))

    def explain(self, error: grpc.RpcError) -> str:
        """Adds the usual cause if no node has ever answered."""
        hint = "" if self.services else "; a closed cluster needs a valid login in RUSTY_KV_TLS"
        return f"{error.details()}{hint}"

    def messages(self, method: str, channel: grpc.Channel) -> tuple[Any, Any]:
        """Returns the classes of the request and the response."""
        service, name = method.split("/")
        if service not in self.services:
            pool = DescriptorPool(ProtoReflectionDescriptorDatabase(channel))
            self.services[service] = pool.FindServiceByName(f"rustykv.v1.{service}")
        found = self.services[service].methods_by_name[name]
        return GetMessageClass(found.input_type), GetMessageClass(found.output_type)


def run(main: Callable[[], int]) -> NoReturn:
    """Exits with the code of `main`, or with 1 and a message."""
    try:
        sys.exit(main())
    except grpc.RpcError as error:
        sys.exit(str(error.details()))
    except (OSError, ValueError) as error:
        sys.exit(str(error))

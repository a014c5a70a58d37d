"""The connection to a cluster, and its calls."""

from __future__ import annotations

import io
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, NamedTuple, TypeVar, overload

from . import _files, _native
from ._convert import Data, Seconds, to_bytes, to_condition, to_seconds, to_str
from ._lock import Lock, hold
from ._watch import Change, NativeChange, Watch

if TYPE_CHECKING:
    from _typeshed import SupportsRead, SupportsWrite

Key = str | bytes
Default = TypeVar("Default")
# A mapping's key type is invariant, so `Key` would not accept a dict[str, ...].
AnyKey = TypeVar("AnyKey", bound=Key)
RevisionKey = TypeVar("RevisionKey", bound=Key)
ValueKey = TypeVar("ValueKey", bound=Key)


class Entry(NamedTuple):
    """A value, and the revision to give to `if_revision`. An absent key has no value, and revision 0."""

    value: bytes | None
    revision: int


def connect(
    addresses: str | Iterable[str] | None = None,
    *,
    token: str | None = None,
    cluster: str | None = None,
    timeout: Seconds = 10,
) -> Client:
    """Connects to a cluster, with the login that `rusty-kv login` has stored for this user.

    addresses: some boards, as "pi1,pi2:50051" or a list. The default is $RUSTY_KV_ADDR, or else mDNS.
    token: one from `rusty-kv token new --client`, instead of the user's login. Its login is kept for later runs.
    cluster: the name or id of the cluster, where there are several. The default is $RUSTY_KV_CLUSTER.
    timeout: how long a call tries. A transfer goes on while it makes progress.
    """
    if addresses is None:
        addresses = os.environ.get("RUSTY_KV_ADDR") or None
    elif not isinstance(addresses, str):
        addresses = ",".join(addresses)
    if cluster is None:
        cluster = os.environ.get("RUSTY_KV_CLUSTER") or None
    elif not cluster:
        raise ValueError("the cluster's name is empty")
    return Client(_native.Client(addresses, token, cluster, to_seconds(timeout, "timeout"), _program()))


class Client:
    """A connection to a cluster, from `connect`. Threads can share it, but a forked process needs its own.

    Keys and values are `str`, which is stored as UTF-8, or bytes. Keys come back as `str`, and values as `bytes`.
    """

    def __init__(self, native: _native.Client) -> None:
        self._native = native

    @overload
    def get(self, key: Key) -> bytes | None: ...
    @overload
    def get(self, key: Key, default: Default) -> bytes | Default: ...
    def get(self, key: Key, default: object = None) -> object:
        """Returns a value of any size, or `default` if there is no such key."""
        found = self._native.get(to_bytes(key))
        return found[0] if found else default

    def entry(self, key: Key) -> Entry:
        """Returns a value with its revision, for a compare-and-set."""
        return Entry(*self._native.get(to_bytes(key)) or (None, 0))

    def ttl(self, key: Key) -> int | None:
        """Returns the seconds until a key expires, or None if it is permanent or absent."""
        return self._native.time_to_live(to_bytes(key))

    def set(
        self,
        key: Key,
        value: Data,
        *,
        ttl: Seconds | None = None,
        if_absent: bool = False,
        if_revision: int | None = None,
    ) -> int | None:
        """Stores a value. Returns its revision, which is above 0, or None if the condition is false.

        With `ttl`, the value may have up to 64 KiB, and is deleted after that many seconds.
        """
        arguments = to_bytes(key), to_bytes(value, "a value"), to_condition(if_absent, if_revision)
        if ttl is None:
            return self._native.put(*arguments)
        return self._native.put_expiring(*arguments, to_seconds(ttl, "ttl"))

    def delete(self, key: Key, *, if_revision: int | None = None) -> bool:
        """Deletes a key. Returns whether this call did, so of several callers only one gets True."""
        return self._native.delete(to_bytes(key), if_revision)

    def keys(self, prefix: Key = "") -> Iterator[str]:
        """Yields the keys with a prefix, in byte order. One that is written meanwhile may or may not appear."""
        listing = self._native.listing(to_bytes(prefix))
        while page := listing.next_page():
            yield from map(to_str, page)

    def items(self, prefix: Key = "") -> Iterator[tuple[str, bytes]]:
        """Yields the keys with a prefix and their values, in byte order, as they were at one moment.

        A value above 64 KiB is downloaded only when its turn comes, and is left out if it is gone by then.
        """
        # A watch lists the keys, and then reports in one batch what has changed meanwhile.
        watch = self._native.watch(to_bytes(prefix), 0)
        changes: list[NativeChange] = []
        while watch.receive(changes, None):
            pass
        watch.receive(changes, None)
        del watch

        newest = {change[0]: change for change in sorted(changes, key=lambda change: change[:2])}
        for change in (Change(self._native, change) for change in newest.values()):
            if change.value is not None:
                yield change.key, change.value

    def transact(
        self,
        *,
        if_absent: Key | Iterable[Key] = (),
        if_revision: Mapping[RevisionKey, int] | None = None,
        if_value: Mapping[ValueKey, Data] | None = None,
        set: Mapping[AnyKey, Data] | None = None,
        delete: Key | Iterable[Key] = (),
        ttl: Seconds | None = None,
    ) -> int | None:
        """Sets and deletes keys atomically. Returns the new revision, or None if a condition is false.

        It takes up to 128 conditions and 128 writes, with values of up to 64 KiB each and 1 MiB together. `ttl`
        applies to all that are set.
        """
        revisions = [(key, 0) for key in _keys(if_absent)]
        revisions += [(to_bytes(key), revision) for key, revision in (if_revision or {}).items()]
        writes: list[tuple[bytes, bytes | None]] = [*_pairs(set), *((key, None) for key in _keys(delete))]
        ttl_s = None if ttl is None else to_seconds(ttl, "ttl")
        return self._native.transact(revisions, _pairs(if_value), writes, ttl_s)

    def upload(
        self,
        key: Key,
        source: bytes | bytearray | memoryview | str | os.PathLike[str] | SupportsRead[bytes],
        *,
        if_absent: bool = False,
        if_revision: int | None = None,
    ) -> int | None:
        """Stores bytes, the file at a path, or the rest of a binary file object. Returns what `set` does.

        Files are streamed. If a board fails, only bytes and files on a disk are always sent again; another file
        object may raise NotExecutedError.
        """
        raw_key = to_bytes(key)
        if raw_key.endswith(b"/"):
            raise ValueError(f"{key!r} is a folder; add the name of the file")
        condition = to_condition(if_absent, if_revision)

        if isinstance(source, str | os.PathLike):
            # Python's own exceptions tell a missing file from other faults.
            os.stat(source)
            return self._native.put_path(raw_key, source, condition)
        if isinstance(source, bytes | bytearray | memoryview):
            return self._native.put(raw_key, bytes(source), condition)

        _files.check_source(source)
        if isinstance(source, io.BytesIO):
            return self._native.put(raw_key, source.read(), condition)
        if path := _files.path_of_whole_file(source):
            return self._native.put_path(raw_key, path, condition)
        return _files.upload(source, self._native.begin_upload(raw_key, condition))

    def download(self, key: Key, target: str | os.PathLike[str] | SupportsWrite[bytes]) -> int:
        """Writes a value to a path or a binary file object, and returns its size. Raises KeyError if it is absent.

        A path gets the value only once it is complete and verified.
        """
        if isinstance(target, str | os.PathLike):
            size = self._native.download_path(to_bytes(key), target)
        else:
            size = _files.download(self._native.begin_download(to_bytes(key)), target)
        if size is None:
            raise KeyError(key)
        return size

    def watch(self, prefix: Key = "", *, existing: bool = False, after: int | None = None) -> Watch:
        """Returns an iterator of all changes of the keys with a prefix, from now on.

        existing: begin with a "put" for each key that exists.
        after: begin with the changes after this revision.
        """
        if existing and after is not None:
            raise ValueError("give either existing or after")
        return Watch(self._native, to_bytes(prefix), 0 if existing else after)

    def lock(self, name: str, *, timeout: Seconds | None = None, ttl: Seconds = 30) -> AbstractContextManager[Lock]:
        """Holds a lock for a `with` block. Waiters get it in the order of their arrival.

        timeout: how long to wait before LockHeldError is raised. The default is for ever.
        ttl: the lease, of 5 s to 1 h. If this program dies, others get the lock after that.

        The end of the block raises LockLostError if the lock was lost meanwhile.
        """
        timeout_s = None if timeout is None else to_seconds(timeout, "timeout", may_be_zero=True)
        who = f"{_program()} (process {os.getpid()})"
        return hold(name, self._native.queue_for_lock(name, who, to_seconds(ttl, "ttl")), timeout_s)


def _program() -> str:
    """Describes this program for the lists of logins and locks, which take 256 bytes."""
    script = os.path.basename(sys.argv[0]) if sys.argv and sys.argv[0] not in ("", "-", "-c") else "python"
    return ascii(f"{script} on {os.uname().nodename}")[1:-1][:200]


def _keys(keys: Key | Iterable[Key]) -> list[bytes]:
    """Takes one key as a list of one, and not as its letters."""
    return [to_bytes(keys)] if isinstance(keys, str | bytes) else [to_bytes(key) for key in keys]


def _pairs(values: Mapping[AnyKey, Data] | None) -> list[tuple[bytes, bytes]]:
    return [(to_bytes(key), to_bytes(value, "a value")) for key, value in (values or {}).items()]

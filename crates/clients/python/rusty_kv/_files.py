"""File objects as the source of an upload, or the target of a download."""

from __future__ import annotations

import errno
import io
from typing import TYPE_CHECKING

from . import _native

if TYPE_CHECKING:
    from _typeshed import SupportsRead, SupportsWrite

CHUNK_BYTES = 256 << 10
NOT_BLOCKING = "the file object is not in blocking mode"


def upload(source: SupportsRead[bytes], transfer: _native.Transfer) -> int | None:
    """Sends the rest of a file, and returns the result. Nothing is stored if the file raises an exception."""
    try:
        while (chunk := source.read(CHUNK_BYTES)) != b"":
            if chunk is None:
                raise BlockingIOError(errno.EAGAIN, NOT_BLOCKING)
            if not transfer.write(chunk):
                break
        return transfer.finish()
    finally:
        transfer.cancel()


def download(transfer: _native.Transfer, target: SupportsWrite[bytes]) -> int | None:
    """Writes a value to a file, and returns the result."""
    try:
        while chunk := transfer.read():
            while chunk:
                # An unbuffered file may take only a part, and a home-made one may return nothing.
                written = target.write(chunk)
                if written == 0 or written is None and isinstance(target, io.RawIOBase):
                    raise BlockingIOError(errno.EAGAIN, NOT_BLOCKING)
                chunk = chunk[written:] if type(written) is int else b""
        return transfer.finish()
    finally:
        transfer.cancel()


def check_source(source: object) -> None:
    """Refuses what is no binary file, and a file that was just written, of which nothing would be stored."""
    if isinstance(source, io.TextIOBase) or not hasattr(source, "read"):
        raise TypeError(f"upload takes bytes, a path or a file opened with 'rb', not {type(source).__name__}")

    seek, tell, seekable = (getattr(source, name, None) for name in ("seek", "tell", "seekable"))
    if seek and tell and (seekable is None or seekable()) and (position := tell()) > 0:
        if not source.read(1):
            raise ValueError("the file object is at its end, so nothing would be stored; call seek(0) first")
        seek(position)


def path_of_whole_file(source: object) -> str | None:
    """Returns a path for a file from `open`, with which its size is known and a failed upload can begin again."""
    if not isinstance(source, io.BufferedReader) or not isinstance(source.raw, io.FileIO):
        return None
    if source.seekable() and source.tell() == 0:
        return f"/proc/self/fd/{source.fileno()}"
    return None

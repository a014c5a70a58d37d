"""Keys, pictures, watches and locks in a rusty-kv cluster.

    kv = rusty_kv.connect()
    kv.set("sensors/hall", "21.5", ttl=30)

Calls block, release the GIL, end at Ctrl+C, and may come from many threads. They wait out an election, and a write
takes effect at most once. The class of an exception says what became of the request.
"""

from . import _native
from ._client import Client, Entry, connect
from ._errors import (
    Error,
    FileError,
    HistoryLostError,
    LockHeldError,
    LockLostError,
    NotExecutedError,
    RejectedError,
    UnknownOutcomeError,
)
from ._lock import Lock
from ._watch import Change, Watch

__version__: str = _native.VERSION

__all__ = [
    "Change",
    "Client",
    "Entry",
    "Error",
    "FileError",
    "HistoryLostError",
    "Lock",
    "LockHeldError",
    "LockLostError",
    "NotExecutedError",
    "RejectedError",
    "UnknownOutcomeError",
    "Watch",
    "connect",
]

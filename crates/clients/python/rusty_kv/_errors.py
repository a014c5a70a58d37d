"""The exceptions. Each says what became of the request."""


class Error(Exception):
    """The base of this module's exceptions."""

    __module__ = "rusty_kv"


class NotExecutedError(Error):
    """The request had no effect, and never will. It is safe to try again."""

    __module__ = "rusty_kv"


class RejectedError(Error):
    """The request is invalid or not permitted, and had no effect. Trying again changes nothing."""

    __module__ = "rusty_kv"


class UnknownOutcomeError(Error):
    """The write may take effect now, later or never. Repeat it only with a condition, or if it may happen twice."""

    __module__ = "rusty_kv"


class FileError(Error, OSError):
    """A local file could not be read or written. Nothing was stored."""

    __module__ = "rusty_kv"


class HistoryLostError(Error):
    """A watch has missed changes that no board remembers, as after a restart of all boards."""

    __module__ = "rusty_kv"


class LockHeldError(NotExecutedError):
    """Somebody else held the lock until the timeout."""

    __module__ = "rusty_kv"


class LockLostError(Error):
    """The lock could not be renewed, so somebody else may get it."""

    __module__ = "rusty_kv"

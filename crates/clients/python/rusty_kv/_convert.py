"""Converts the arguments of the public calls for the native module, and its keys back."""

from datetime import timedelta

Data = str | bytes | bytearray | memoryview
Seconds = float | timedelta


def to_bytes(data: Data, what: str = "a key") -> bytes:
    """Encodes text as UTF-8. Accepts the keys that `to_str` returns."""
    if isinstance(data, str):
        return data.encode("utf-8", "surrogateescape")
    if isinstance(data, bytes | bytearray | memoryview):
        return bytes(data)
    raise TypeError(f"{what} must be str or bytes, not {type(data).__name__}; convert it with str() or json.dumps()")


def to_str(key: bytes) -> str:
    """Decodes a key. Bytes that are not UTF-8 survive as surrogates, as in file names."""
    return key.decode("utf-8", "surrogateescape")


def to_seconds(time: Seconds, what: str, *, may_be_zero: bool = False) -> float:
    seconds = time.total_seconds() if isinstance(time, timedelta) else time
    if not isinstance(seconds, int | float):
        raise TypeError(f"{what} must be a number of seconds or a timedelta, not {type(time).__name__}")
    if not (seconds > 0 or may_be_zero and seconds == 0):
        raise ValueError(f"{what} must be {'at least' if may_be_zero else 'above'} 0, but is {time}")
    return seconds


def to_condition(if_absent: bool, if_revision: int | None) -> int | None:
    """Returns the revision that a key must have, where 0 stands for an absent key."""
    if if_absent and if_revision is not None:
        raise ValueError("give either if_absent or if_revision")
    return 0 if if_absent else if_revision

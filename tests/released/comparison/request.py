"""An HTTP request, and its form as one line of a script."""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass, field
from urllib.parse import quote_from_bytes, unquote_to_bytes

# A byte that is repeated at least this often is written as {COUNT*BYTE}.
RUN_BYTES = 16
UNESCAPED = "/:;,=<>\"?&+-_.*$[]@ "


def jpeg(comment: bytes) -> bytes:
    """A grey picture of 64 by 64 pixels."""

    def segment(marker: int, body: bytes) -> bytes:
        return bytes([255, marker]) + (len(body) + 2).to_bytes(2, "big") + body

    segments = [
        segment(0xE0, b"JFIF\0\1\1\0\0\1\0\1\0\0"),
        segment(0xFE, comment),
        segment(0xDB, bytes([0] + [1] * 64)),
        segment(0xC0, bytes([8, 0, 64, 0, 64, 1, 1, 0x11, 0])),
        *(segment(0xC4, bytes([table, 1] + [0] * 16)) for table in (0, 16)),
        segment(0xDA, bytes([1, 1, 0, 0, 63, 0])),
    ]
    return b"\xff\xd8" + b"".join(segments) + bytes(16) + b"\xff\xd9"


def decode_body(text: str) -> bytes:
    """Expands %XX, {COUNT*BYTE} and {jpeg:COMMENT}."""
    body = bytearray()
    for index, part in enumerate(re.split(r"\{(\d+\*[^}]+|jpeg:\w+)\}", text)):
        if index % 2 == 0:
            body += unquote_to_bytes(part)
        elif part.startswith("jpeg:"):
            body += jpeg(part.encode())
        else:
            count, byte = part.split("*", 1)
            body += unquote_to_bytes(byte) * int(count)
    return bytes(body)


def encode_body(body: bytes) -> str:
    text, start = [], 0
    while run := re.compile(rb"(.)\1{%d}" % (RUN_BYTES - 1), re.DOTALL).search(body, start):
        end = len(body) - len(body[run.start() :].lstrip(run[1]))
        text.append(quote_from_bytes(body[start : run.start()], UNESCAPED))
        text.append(f"{{{end - run.start()}*{quote_from_bytes(run[1])}}}")
        start = end
    return "".join(text) + quote_from_bytes(body[start:], UNESCAPED)


@dataclass
class Request:
    method: str
    target: str
    # With names in lower case.
    headers: dict[str, str] = field(default_factory=dict)
    options: dict[str, str] = field(default_factory=dict)
    body: bytes = b""

    @staticmethod
    def parse(line: str) -> Request:
        method, target, *words = shlex.split(line)
        request = Request(method, target)
        for word in words:
            name, separator, value = re.split(r"([:=])", word, maxsplit=1)
            if separator == ":":
                request.headers[name.lower()] = value.strip()
            else:
                request.options[name] = value
        request.body = decode_body(request.options.pop("body", ""))
        return request

    def line(self) -> str:
        words = [self.method, self.target]
        words += [f"{name}={value}" for name, value in self.options.items()]
        words += [f"{name}:{value}" for name, value in self.headers.items()]
        if self.body:
            words.append(f"body={encode_body(self.body)}")
        return shlex.join(words)

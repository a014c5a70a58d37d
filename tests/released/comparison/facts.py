"""Reduces an output to the facts that a program may rely on, by name. Messages for people are not among them.

What differs from run to run is replaced by its format or its type, so a change of these is still seen.
"""

from __future__ import annotations

import hashlib
import json
import re
from email.message import Message
from typing import Any
from xml.etree import ElementTree

Facts = dict[str, str]

VOLATILE_TEXT = [
    (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z", "<time>"),
    (r"\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}Z", "<arrival>"),
    (r"\w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT", "<date>"),
    (r"\b[0-9a-f]{16}\b", "<id>"),
    (r"logins/[0-9a-f]{32}", "logins/<id>"),
]
# Fields and columns of which only the type counts.
VOLATILE_FIELD = re.compile(
    r"(.*[_ ])?(id|revision|index|term|ms|us|version)|(free|available|spare|log|database)_bytes|(left|uptime|unchanged|silent)_s"
    r"|secret|token|pass|certificate|authorities|shown|state_hash|lag|feature_level|entries_sent|leader_changes"
    r"|freed_entries|upload_url|UploadId|fence|free|contact|whole|hash@index|last use|created|used|available",
    re.IGNORECASE,
)
# Text for people, and estimates that may or may not exist yet.
IGNORED_FIELDS = {"Message", "RequestId", "line", "full_in_s", "sync_p99_us", "counting"}
HEADERS = re.compile(
    r"content-(type|range|location|disposition|encoding)|location|etag|last-modified|accept-ranges|allow|retry-after"
    r"|cache-control|www-authenticate|access-control-.*|x-amz-(meta|checksum|mp)-.*"
)


def steady(text: str) -> str:
    for pattern, replacement in VOLATILE_TEXT:
        text = re.sub(pattern, replacement, text)
    return text


def in_steady_order(items: list[Any]) -> list[Any]:
    """Things with random ids may be listed in the order of these."""
    if all(isinstance(item, dict) and {"id", "node_id"} & item.keys() for item in items):
        return sorted(items, key=lambda item: [str(item.get(name)) for name in ("name", "role", "for")])
    return items


def of_json(value: object, path: str) -> Facts:
    """New fields add facts and change none. A list's length is a fact."""
    if isinstance(value, dict):
        found = {path: "object"}
        for name, inner in value.items():
            if name not in IGNORED_FIELDS:
                found |= of_json(inner, f"{path}.{name}")
        return found
    if isinstance(value, list):
        value = in_steady_order(value)
        found = {path: f"list of {len(value)}"}
        for index, inner in enumerate(value):
            found |= of_json(inner, f"{path}[{index}]")
        return found
    if VOLATILE_FIELD.fullmatch(re.sub(r".*\.|\[\d+\]", "", path)):
        return {path: f"<{type(value).__name__}>"}
    return {path: steady(json.dumps(value, ensure_ascii=False))}


def of_xml(element: ElementTree.Element) -> object:
    """As JSON, in which repeated elements are lists."""
    children: dict[str, list[object]] = {}
    for child in element:
        children.setdefault(child.tag.rpartition("}")[2], []).append(of_xml(child))
    # Keys are deleted concurrently, and reported in any order.
    children.get("Deleted", []).sort(key=str)
    return {tag: items if len(items) > 1 else items[0] for tag, items in children.items()} or element.text or ""


def of_bytes(data: bytes) -> Facts:
    return {"content": f"{len(data)} bytes, {hashlib.sha256(data).hexdigest()[:12]}"}


def of_output(data: bytes) -> Facts:
    """Lines of JSON or of text."""
    lines = data.decode(errors="backslashreplace").splitlines(keepends=True)
    if lines and all(line.startswith("{") for line in lines):
        return of_json(in_steady_order([json.loads(line) for line in lines]), "json")
    return {"text": repr(steady("".join(lines)))}


def of_table(data: bytes) -> Facts:
    """The cells below the first line in capitals. A column may be added only at the end, because scripts count them."""
    lines = data.decode().splitlines()
    start = next((index for index, line in enumerate(lines) if line.isupper()), None)
    if start is None:
        return {"rows": "none"}
    headings, *rows = (re.split(r"\t| {2,}", line.strip()) for line in lines[start:])
    rows = [dict(zip(headings, row)) for row in rows if len(row) > len(headings) // 2]
    found = {f"column {number}": heading for number, heading in enumerate(headings, 1)} | {"rows": str(len(rows))}
    for number, row in enumerate(sorted(rows, key=lambda row: (row.get("NAME", ""), row.get("ROLE", ""))), 1):
        for heading, cell in row.items():
            found[f"row {number} {heading}"] = mask(cell) if VOLATILE_FIELD.fullmatch(heading) else steady(cell)
    return found


def mask(cell: str) -> str:
    """Keeps the words and the punctuation around numbers and ids. A unit depends on the amount."""
    return re.sub(r"\b[0-9a-f]{4,}\b|\b[A-Z0-9]{16,}\b|\d+(\.\d+)*( m?s\b| [KMGT]iB)?", "N", steady(cell))


def of_response(status: int, headers: Message, body: bytes) -> Facts:
    found = {"status": str(status)}
    found |= {name.lower(): steady(value) for name, value in headers.items() if HEADERS.fullmatch(name.lower())}
    kind = headers.get_content_type()
    if re.fullmatch(r'"\d{1,19}"', found.get("etag", "")):
        # A thumbnail, whose ETag is a revision. Its bytes are the encoder's choice.
        return found | {"etag": "<revision>"}
    if body and "etag" in headers and not body.startswith(b"<?xml"):
        return found | of_bytes(body)
    if body and kind == "application/json":
        return found | of_json(json.loads(body), "json")
    if body and kind.endswith("/xml"):
        root = ElementTree.fromstring(body)
        return found | of_json(of_xml(root), root.tag.rpartition("}")[2])
    if status < 300 and kind == "text/plain":
        return found | of_output(body)
    return found


def of_reply(verb: str, reply: str, data: bytes) -> Facts:
    found = {"reply": reply[:3]}
    if verb in ("SIZE", "PWD") and reply.startswith("2"):
        found["value"] = reply.split()[1]
    if not reply.startswith("226") or verb in ("STOR", "APPE"):
        return found
    if verb == "RETR":
        return found | of_bytes(data)
    if verb == "LIST":
        data = re.sub(rb"\w{3} [ \d]\d +[\d:]{4,5}", b"<date>", data)
    return found | of_output(re.sub(rb"\d{14}", b"<time>", data))

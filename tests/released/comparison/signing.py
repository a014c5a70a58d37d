"""Signs a request anew, with an access key of the running node and the current time. S3 has four places for that."""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
import time
from urllib.parse import quote, unquote

from request import Request

REGION = "us-east-1"
SIGNED_CHUNKS = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
ALGORITHM = "AWS4-HMAC-SHA256"
POLICY_LIFE_S = 3600


def sha256(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()


class Signer:
    def __init__(self, key_id: str, secret: str) -> None:
        self.key_id, self.secret = key_id, secret
        self.now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        self.scope = f"{self.now[:8]}/{REGION}/s3/aws4_request"
        self.credential = f"{key_id}/{self.scope}"

    def sign(self, request: Request) -> None:
        ways = {"basic": self._basic, "header": self._header, "query": self._query, "form": self._form, "v2": self._v2}
        ways[request.options.get("auth", "basic")](request)

    def _basic(self, request: Request) -> None:
        request.headers["authorization"] = "Basic " + base64.b64encode(f"{self.key_id}:{self.secret}".encode()).decode()

    def _v2(self, request: Request) -> None:
        """No version verifies these signatures."""
        request.headers["authorization"] = f"AWS {self.key_id}:{base64.b64encode(bytes(20)).decode()}"

    def _header(self, request: Request) -> None:
        headers = request.headers
        headers["x-amz-date"] = self.now
        payload = headers.setdefault("x-amz-content-sha256", sha256(request.body))
        extra = request.options.get("signed", "").split(",")
        names = sorted(name for name in headers if name == "host" or name.startswith("x-amz-") or name in extra)
        signature = self._signature(request, names, payload)
        headers["authorization"] = (
            f"{ALGORITHM} Credential={self.credential}, SignedHeaders={';'.join(names)}, Signature={signature}"
        )
        if payload == SIGNED_CHUNKS:
            request.body = self._chunks(request.body, signature)

    def _chunks(self, body: bytes, signature: str) -> bytes:
        signed = b""
        while body:
            head, body = body.split(b"\r\n", 1)
            size = head.split(b";")[0]
            data, body = body[: int(size, 16)], body[int(size, 16) + 2 :]
            signature = self._mac(f"{ALGORITHM}-PAYLOAD", self.now, self.scope, signature, sha256(b""), sha256(data))
            signed += b"%s;chunk-signature=%s\r\n%s\r\n" % (size, signature.encode(), data)
        return signed

    def _query(self, request: Request) -> None:
        names = sorted({"host", *request.options.get("signed", "host").split(",")})
        request.target += "&" if "?" in request.target else "?"
        request.target += (
            f"X-Amz-Algorithm={ALGORITHM}&X-Amz-Credential={quote(self.credential, safe='')}&X-Amz-Date={self.now}"
            f"&X-Amz-Expires=600&X-Amz-SignedHeaders={quote(';'.join(names))}"
        )
        request.target += "&X-Amz-Signature=" + self._signature(request, names, "UNSIGNED-PAYLOAD")

    def _form(self, request: Request) -> None:
        """The recording has the policy as plain text, and placeholders in it and in the form."""
        expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + POLICY_LIFE_S))
        body = request.body
        for name, value in {"credential": self.credential, "date": self.now, "expiry": expiry}.items():
            body = body.replace(f"<{name}>".encode(), value.encode())
        before, policy, after = re.split(rb"</?policy>", body)
        policy = base64.b64encode(policy)
        request.body = (before + policy + after).replace(b"<signature>", self._mac(policy.decode()).encode())

    def _signature(self, request: Request, names: list[str], payload: str) -> str:
        path, _, query = request.target.partition("?")
        pairs = sorted(
            [quote(unquote(part), safe="") for part in pair.partition("=")[::2]] for pair in query.split("&") if pair
        )
        canonical = [
            request.method,
            quote(unquote(path)),
            "&".join("=".join(pair) for pair in pairs),
            "".join(f"{name}:{' '.join(request.headers[name].split())}\n" for name in names),
            ";".join(names),
            payload,
        ]
        return self._mac(ALGORITHM, self.now, self.scope, sha256("\n".join(canonical).encode()))

    def _mac(self, *lines: str) -> str:
        key = f"AWS4{self.secret}".encode()
        for part in [*self.scope.split("/"), "\n".join(lines)]:
            key = hmac.digest(key, part.encode(), "sha256")
        return key.hex()

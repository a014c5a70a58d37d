"""Sends the HTTP requests and FTP commands of a script to the node."""

from __future__ import annotations

import contextlib
import ftplib
import http.client
import json
import re
import socket
import ssl
import time
from pathlib import Path
from urllib.parse import quote

import facts
from request import Request, decode_body
from sandbox import FTP_ADDRESS, HTTP_ADDRESS, STEP_TIMEOUT_S
from signing import Signer

# What a later request takes from the latest response that had it, and writes as {NAME}.
CARRIED = {
    "upload": rb"<InitiateMultipartUploadResult.*<UploadId>([^<]+)",
    "token": rb"<NextContinuationToken>([^<]+)",
    "revision": rb'"revision":(\d+)',
}


def access_key(home: Path, name: str) -> tuple[str, str]:
    key = json.loads((home / f"{name}.key").read_text())
    return key["id"], key["secret"]


def carried_values(body: bytes) -> dict[str, str]:
    found = {name: re.search(pattern, body, re.DOTALL) for name, pattern in CARRIED.items()}
    return {f"{{{name}}}": quote(match[1], safe="") for name, match in found.items() if match}


def exchange(request: Request, authority: Path | None) -> tuple[http.client.HTTPResponse, bytes]:
    """Sends the request as it is, on a new connection; with an authority, over TLS."""
    head = [f"{request.method} {request.target} HTTP/1.1", *(": ".join(pair) for pair in request.headers.items())]
    body = request.body
    if "transfer-encoding" in request.headers:
        body = b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)
    connection = socket.create_connection(HTTP_ADDRESS, STEP_TIMEOUT_S)
    if authority:
        context = ssl.create_default_context(cafile=authority)
        connection = context.wrap_socket(connection, server_hostname=HTTP_ADDRESS[0])
    with connection:
        # The node may answer and close before it has read a body that it rejects.
        with contextlib.suppress(ConnectionError):
            connection.sendall("\r\n".join([*head, "", ""]).encode("latin-1") + body)
        response = http.client.HTTPResponse(connection, method=request.method)
        response.begin()
        return response, response.read()


class HttpClient:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.carried: dict[str, str] = {}

    def send(self, request: Request) -> facts.Facts:
        options, headers = request.options, request.headers
        for name, value in self.carried.items():
            request.target = request.target.replace(name, value)
        headers.setdefault("host", "{}:{}".format(*HTTP_ADDRESS))
        if headers.get("cookie") == "{cookie}":
            headers["cookie"] = self.carried.get("{cookie}", "")
        # A signature may cover the length, and only a form's signature changes it.
        self._set_length(request)
        if "as" in options:
            key_id, secret = access_key(self.home, options["as"])
            Signer(key_id, options.get("secret", secret)).sign(request)
        self._set_length(request)
        if request.method == "POST":
            # A posted picture is named by its millisecond, and a second one in it would get another name.
            time.sleep(0.002)
        response, body = exchange(request, self.home / "ca.pem" if options.get("scheme") == "https" else None)
        self.carried |= carried_values(body)
        if cookie := response.headers["set-cookie"]:
            self.carried["{cookie}"] = cookie.split(";")[0]
        return facts.of_response(response.status, response.headers, body)

    @staticmethod
    def _set_length(request: Request) -> None:
        if "transfer-encoding" not in request.headers and (request.body or request.method in ("PUT", "POST")):
            request.headers["content-length"] = str(len(request.body))


class FtpClient:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.session = ftplib.FTP(timeout=STEP_TIMEOUT_S)

    def send(self, line: str) -> facts.Facts:
        """`login KEY [SECRET]` opens a new session. `STOR NAME < BODY` sends data."""
        command, _, body = line.partition(" < ")
        verb, *arguments = command.split()
        data = b""
        try:
            if verb == "login":
                key_id, secret = access_key(self.home, arguments[0])
                self.session.close()
                self.session.connect(*FTP_ADDRESS)
                reply = self.session.login(key_id, (arguments[1:] or [secret])[0])
            elif verb in ("STOR", "APPE", "RETR", "NLST", "LIST", "MLSD"):
                data = self._transfer(command, decode_body(body))
                reply = self.session.getresp()
            else:
                reply = self.session.sendcmd(command)
        except ftplib.Error as error:
            reply = str(error)
        except (EOFError, OSError):
            return {"reply": "closed"}
        return facts.of_reply(verb, reply, data)

    def _transfer(self, command: str, body: bytes) -> bytes:
        with self.session.transfercmd(command) as connection, contextlib.suppress(ConnectionError):
            if command.startswith(("STOR", "APPE")):
                connection.sendall(body)
            else:
                return connection.makefile("rb").read()
        return b""

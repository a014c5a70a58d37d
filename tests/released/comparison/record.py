"""Records the requests of real S3 and HTTP clients, as ../scripts/recorded.txt.

    record.py SERVER CLIENT TARGET_DIR

It runs ../clients.txt against a node behind a proxy. The stage `http` has put the clients into the target directory.
"""

from __future__ import annotations

import base64
import http.server
import os
import re
import ssl
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from urllib.parse import quote, unquote

import sandbox
import script
import web
from request import Request
from signing import sha256

PROXY_PORTS = {"http": 5280, "https": 5243}
# Of many files that have only a number for a name, the requests for this many are kept.
MAX_NUMBERED = 3
# The replay sets these itself, or they only identify the call.
DROPPED_HEADERS = re.compile(r"authorization|content-length|x-amz-date|amz-sdk-.*|(x-amz-)?user-agent|connection")
SIGNATURE_PARAMETERS = re.compile(r"X-Amz-(Algorithm|Credential|Date|Expires|SignedHeaders|Signature)=.*")
HEADING = "# Written by comparison/record.py from clients.txt. Do not edit.\n"


def with_placeholders(form: bytes) -> bytes:
    """Takes the key and the time out of a presigned form. A policy that has expired stays so."""
    form = re.sub(
        rb'(?i)(name="policy"\r\n\r\n)(\S+)',
        lambda field: field[1] + b"<policy>" + base64.b64decode(field[2]) + b"</policy>",
        form,
    )
    now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()).encode()
    form = re.sub(rb'(?<="expiration":")[^"]+', lambda end: b"<expiry>" if end[0] > now else end[0], form)
    form = re.sub(rb"\b\w+/\d{8}/[\w-]+/s3/aws4_request", b"<credential>", form)
    form = re.sub(rb"\d{8}T\d{6}Z", b"<date>", form)
    return re.sub(rb'(?i)(name="x-amz-signature"\r\n\r\n)\w+', rb"\1<signature>", form)


def remove_signature(request: Request, home: Path) -> None:
    """Replaces the credentials by the options with which `signing` makes new ones."""
    authorization = request.headers.get("authorization", "")
    path, _, query = request.target.partition("?")
    signed = re.search(r"SignedHeaders=([\w;-]+)", authorization + unquote(query))
    if authorization.startswith("Basic "):
        authorization = base64.b64decode(authorization.split()[1]).decode()
    for file in home.glob("*.key"):
        if web.access_key(home, file.stem)[0].encode() in (authorization + query).encode() + request.body:
            request.options["as"] = file.stem
    if signed:
        request.options["auth"] = "header" if authorization else "query"
        implied = re.compile(r"host|x-amz-.*|amz-sdk-.*|user-agent" if authorization else r"host")
        if names := [name for name in signed[1].split(";") if not implied.fullmatch(name)]:
            request.options["signed"] = ",".join(names)
        query = "&".join(pair for pair in query.split("&") if not SIGNATURE_PARAMETERS.fullmatch(pair))
        request.target = f"{path}?{query}" if query else path
    elif authorization.startswith("AWS "):
        request.options["auth"] = "v2"
    elif b"aws4_request" in request.body:
        request.options["auth"] = "form"
        request.body = with_placeholders(request.body)
    if request.headers.get("x-amz-content-sha256") == sha256(request.body):
        del request.headers["x-amz-content-sha256"]
    request.headers = {name: value for name, value in request.headers.items() if not DROPPED_HEADERS.fullmatch(name)}


class Recording:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.lines: list[str] = []
        self.carried: dict[str, str] = {}
        # One request at a time, so that the recorded order is the one that the node saw.
        self.lock = threading.Lock()

    def add(self, request: Request, status: int, answer: bytes) -> None:
        remove_signature(request, self.home)
        if request.headers["host"].startswith("127.0.0.1:"):
            del request.headers["host"]
        if b"<Code>SignatureDoesNotMatch<" in answer:
            request.options["secret"] = "wrong"
        request.options["was"] = str(status)
        for name, value in self.carried.items():
            request.target = request.target.replace(f"={value}", f"={name}")
        self.carried |= web.carried_values(answer)
        number = re.search(r"/(\d{1,3})(\?|$)", request.target)
        if not number or int(number[1]) < MAX_NUMBERED:
            self.lines.append(f"http {request.line()}")


class Proxy(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    recording: Recording

    def forward(self) -> None:
        headers = {name.lower(): value for name, value in self.headers.items()}
        request = Request(self.command, quote(self.path, safe="%/?&=+:,;@!$'()*"), headers, body=self.read_body())
        home = self.recording.home
        if isinstance(self.connection, ssl.SSLSocket):
            request.options["scheme"] = "https"
        with self.recording.lock:
            response, body = web.exchange(request, home / "ca.pem" if request.options else None)
            self.recording.add(request, response.status, body)
        self.send_response_only(response.status)
        for name, value in response.headers.items():
            if name.lower() != "transfer-encoding":
                self.send_header(name, value)
        if "content-length" not in response.headers:
            self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_OPTIONS = forward

    def read_body(self) -> bytes:
        if "transfer-encoding" not in self.headers:
            return self.rfile.read(int(self.headers.get("content-length", "0")))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:size]
        self.rfile.readline()
        return body


def start_proxies(home: Path) -> None:
    make = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=proxy"
    make += " -addext subjectAltName=IP:127.0.0.1 -keyout proxy-key.pem -out proxy.pem"
    subprocess.run(make.split(), cwd=home, check=True, capture_output=True)
    http.server.ThreadingHTTPServer.request_queue_size = 128
    for scheme, port in PROXY_PORTS.items():
        server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Proxy)
        if scheme == "https":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(home / "proxy.pem", home / "proxy-key.pem")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()


def record(home: Path, server: Path, client: Path, target: Path) -> str:
    shell = sandbox.Shell(home, server, client, sandbox.build_shim(home))
    clients = ["http-clients/venv/bin", "rclone/unpacked/usr/bin", "restic/unpacked/usr/bin"]
    shell.environment |= {
        "PATH": ":".join([*(str(target / folder) for folder in clients), shell.environment["PATH"]]),
        "NODE_PATH": str(target / "npm/s3/node_modules"),
        "CLIENTS": str(script.ROOT.parent / "e2e/clients"),
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    recording = Proxy.recording = Recording(home)
    start_proxies(home)
    for paragraph in script.paragraphs(script.ROOT / "clients.txt"):
        for step in paragraph:
            if step.kind != "local":
                recording.lines.append(f"{'#' if step.kind == 'record' else step.kind} {step.text}")
            done = shell.run(f"test ! -f .profile || . ./.profile; {step.text}")
            if done.returncode != 0:
                sys.exit(f"{step.name}: exit code {done.returncode}: {done.stderr.decode()}")
        recording.lines.append("")
    return HEADING + "\n".join(recording.lines)


def main() -> None:
    # The first process of a new namespace has the id 1.
    if os.getpid() != 1:
        os.execvp(sandbox.UNSHARE[0], [*sandbox.UNSHARE, sys.executable, "-B", *sys.argv])
    with tempfile.TemporaryDirectory() as home:
        text = record(Path(home), *(Path(argument).resolve() for argument in sys.argv[1:]))
    (script.SCRIPTS / "recorded.txt").write_text(text)


if __name__ == "__main__":
    main()

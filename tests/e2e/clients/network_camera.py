"""A network camera on loopback with digest authentication: numbered snapshots over HTTP, and H.264 over RTSP.

usage: network_camera.py FRAME.jpg FRAME.h264 PASSWORD
Prints its port, which serves both, and then the number of each snapshot.
"""

import hashlib
import itertools
import struct
import sys
import time
from http.client import parse_headers
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer
from urllib.request import parse_http_list, parse_keqv_list

JPEG = Path(sys.argv[1]).read_bytes()
NAL_UNITS = [unit.rstrip(b"\0") for unit in Path(sys.argv[2]).read_bytes().split(b"\0\0\1")[1:]]
PASSWORD = sys.argv[3]
SDP = b"v=0\r\ns=camera\r\nt=0 0\r\nm=video 0 RTP/AVP 96\r\na=rtpmap:96 H264/90000\r\na=control:video\r\n"
NUMBERS = itertools.count(1)


def md5(text):
    return hashlib.md5(text.encode()).hexdigest()


def is_authorized(method, headers):
    scheme, _, rest = headers.get("Authorization", "").partition(" ")
    if scheme != "Digest":
        return False
    fields = parse_keqv_list(parse_http_list(rest))
    return fields["response"] == md5(md5(f"admin:camera:{PASSWORD}") + ":1:" + md5(f"{method}:{fields['uri']}"))


class Camera(StreamRequestHandler):
    def handle(self):
        try:
            while line := self.rfile.readline():
                self.answer(*line.decode().split(), parse_headers(self.rfile))
        except ConnectionError:
            pass

    def answer(self, method, _url, protocol, headers):
        def reply(status, *lines, body=b""):
            head = [f"{protocol} {status}", f"CSeq: {headers['CSeq']}", f"Content-Length: {len(body)}", *lines]
            self.wfile.write("\r\n".join([*head, "", ""]).encode() + body)

        if not is_authorized(method, headers):
            reply("401 Unauthorized", 'WWW-Authenticate: Digest realm="camera", nonce="1"')
        elif method == "GET":
            number = next(NUMBERS)
            print(number, flush=True)
            reply("200 OK", body=JPEG + b"#%d" % number)
        elif method == "DESCRIBE":
            reply("200 OK", "Content-Type: application/sdp", body=SDP)
        else:
            reply("200 OK", "Session: 1", "Transport: RTP/AVP/TCP;unicast;interleaved=0-1")
            if method == "PLAY":
                self.stream()

    def stream(self):
        sequence = itertools.count()
        for frame in itertools.count():
            for unit in NAL_UNITS:
                marker = 0x80 if unit is NAL_UNITS[-1] else 0
                packet = struct.pack("!BBHII", 0x80, marker | 96, next(sequence) % 65536, frame * 3600, 1) + unit
                self.wfile.write(struct.pack("!cBH", b"$", 0, len(packet)) + packet)
            time.sleep(0.01)


server = ThreadingTCPServer(("127.0.0.1", 0), Camera)
print(server.server_address[1], flush=True)
server.serve_forever()

"""Acts like FTP cameras: some store a picture under another name first, then rename it, and look at it.

A failed step ends the script with a traceback. The access key is in the environment, as CAMERA_ID and
CAMERA_SECRET. The pictures are files in this folder.

    ftp_camera.py once HOST PORT PICTURE    one picture, with everything around it that cameras do
    ftp_camera.py active HOST PORT PICTURE  the picture of `once` again, in active mode
    ftp_camera.py break HOST PORT PICTURE   half a picture, after which the network is gone
    ftp_camera.py steady HOST PORT PICTURE  pictures for some seconds; prints the name of each that was stored
"""

from __future__ import annotations

import os
import socket
import struct
import sys
import time
from ftplib import FTP
from pathlib import Path

TIMEOUT_S = 60
STEADY_S = 8.0
DAY = "2026-12-20"


def connected(host: str, port: int) -> FTP:
    camera = FTP(timeout=TIMEOUT_S)
    camera.connect(host, port)
    camera.login(os.environ["CAMERA_ID"], os.environ["CAMERA_SECRET"])
    return camera


def equal(found: object, expected: object) -> None:
    if found != expected:
        raise AssertionError(f"{found!r} instead of {expected!r}")


def once(host: str, port: int, picture: Path) -> None:
    """The folder of the day is made, and the picture gets its name once it is there."""
    camera = connected(host, port)
    equal(camera.pwd(), "/")
    camera.mkd(DAY)
    camera.cwd(DAY)
    with picture.open("rb") as content:
        camera.storbinary("STOR upload.tmp", content)
    equal(camera.size("upload.tmp"), picture.stat().st_size)
    camera.rename("upload.tmp", "101112.jpg")
    equal([name.rpartition("/")[2] for name in camera.nlst()], ["101112.jpg"])
    # Above its own folder there is nothing else.
    camera.cwd("/../..")
    equal([name.rpartition("/")[2] for name in camera.nlst()], [DAY])
    camera.quit()


def active(host: str, port: int, picture: Path) -> None:
    """As if the reply to the first attempt had been lost."""
    camera = connected(host, port)
    camera.set_pasv(False)
    camera.voidcmd(f"ALLO {picture.stat().st_size}")
    with picture.open("rb") as content:
        camera.storbinary(f"STOR {DAY}/101112.jpg", content)
    equal(camera.nlst(DAY), ["101112.jpg"])
    camera.quit()


def broken(host: str, port: int, picture: Path) -> None:
    """Both connections are reset, as if the camera had lost its power and the board had noticed."""
    camera = connected(host, port)
    files = camera.transfercmd("STOR broken.jpg")
    content = picture.read_bytes()
    files.sendall(content[: len(content) // 2])
    time.sleep(0.5)
    for connection in (files, camera.sock):
        assert connection is not None
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        connection.close()


def steady(host: str, port: int, picture: Path) -> None:
    """Each picture has a connection of its own, as with most cameras, and each must be taken."""
    end = time.monotonic() + STEADY_S
    number = 0
    while time.monotonic() < end:
        camera = connected(host, port)
        name = f"steady-{number:04}.jpg"
        with picture.open("rb") as content:
            camera.storbinary(f"STOR {name}", content)
        camera.quit()
        print(name, flush=True)
        number += 1


def main() -> None:
    mode, host, port, picture = sys.argv[1:]
    {"once": once, "active": active, "break": broken, "steady": steady}[mode](host, int(port), Path(picture))


if __name__ == "__main__":
    main()

"""Runs programs in network and process namespaces of their own: ports are fixed, no packet leaves, nothing survives."""

from __future__ import annotations

import fcntl
import os
import socket
import struct
import subprocess
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
UNSHARE = ["unshare", "--map-root-user", "--net", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"]
# Names of logins contain it, and recordings must hold on every machine.
HOSTNAME = "board"
HTTP_ADDRESS = ("127.0.0.1", 5180)
FTP_ADDRESS = ("127.0.0.1", 5121)
STEP_TIMEOUT_S = 90
SIOCSIFFLAGS = 0x8914
IFF_UP = 1


def is_available() -> bool:
    try:
        return subprocess.run([*UNSHARE, "true"], capture_output=True, check=False).returncode == 0
    except FileNotFoundError:
        return False


def build_shim(folder: Path) -> Path:
    library = folder / "shim.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, HERE / "shim.c"], check=True)
    return library


class Shell:
    """The user's shell, inside the namespaces. `home` is an empty folder."""

    def __init__(self, home: Path, server: Path, client: Path, shim: Path) -> None:
        with socket.socket() as handle:
            fcntl.ioctl(handle, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
        socket.sethostname(HOSTNAME)
        self.home = home
        programs = home / ".bin"
        programs.mkdir()
        (programs / "kvd").symlink_to(server)
        (programs / "kv").symlink_to(client)
        self.environment = {
            "HOME": str(home),
            "PATH": f"{programs}:/usr/bin:/bin:{os.environ['PATH']}",
            "LC_ALL": "C.UTF-8",
            "TZ": "UTC",
            "LD_PRELOAD": str(shim),
            "UNSYNCHRONIZED_WHEN": str(home / "unsynchronized"),
            "RUSTY_KV_ADDR": "127.0.0.1:5101",
            "RUSTY_KV_STORAGE_LOW_MARK_MIB": "64",
            "RUSTY_KV_TIMING_DISK_STALL_MS": "30000",
        }

    def run(self, command: str) -> subprocess.CompletedProcess[bytes]:
        # Files instead of pipes, which a process in the background would keep open.
        with tempfile.TemporaryFile() as out, tempfile.TemporaryFile() as err:
            code = subprocess.call(
                ["bash", "-o", "pipefail", "-c", f'. "$0"; {command}', HERE / "prelude.sh"],
                cwd=self.home,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
                timeout=STEP_TIMEOUT_S,
            )
            out.seek(0)
            err.seek(0)
            return subprocess.CompletedProcess(command, code, out.read(), err.read())

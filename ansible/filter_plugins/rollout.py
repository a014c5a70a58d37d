"""The checks of rollout.yml that run on the owner's computer. They change nothing."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from pathlib import Path

# What SSH, sudo or Ansible printed, and what that means. The first match counts.
ACCESS_PROBLEMS = [
    (
        "Could not resolve hostname",
        "The name {board} was not found. Check its spelling and that the board is on, or use its IP address.",
    ),
    (
        "IDENTIFICATION HAS CHANGED",
        "{board} has another host key. If its card is new, run `ssh-keygen -R {board}` and then `ssh {login}`.",
    ),
    ("Host key verification failed", "SSH does not know {board} yet. Log in once with `ssh {login}`."),
    (
        r"Permission denied \(|Too many authentication failures",
        (
            "The login to {board} failed. If your SSH key has a passphrase, run `eval $(ssh-agent) && ssh-add`. "
            "Otherwise check the user after -u, and run `ssh-copy-id {login}`."
        ),
    ),
    ("Connection refused", "SSH is off on {board}. Wait until it has booted, or enable SSH there."),
    (
        "Missing sudo password|a password is required|authentication is required",
        "sudo asks for a password on {board}. Add -K to the command.",
    ),
    ("Incorrect sudo password", "The sudo password is wrong for {board}. Repeat the command, and type it again."),
    (
        "sudoers|not allowed to|may not run sudo|sudo: (command )?not found",
        "This user cannot use sudo on {board}. Give a user who can after -u.",
    ),
    (
        r"python[0-9.]*'?(:| was) (command )?not found",
        "{board} has no Python. Run `sudo apt install python3` there.",
    ),
    ("No space left|No usable temporary", "The disk of {board} is full. Free some space there."),
    (
        "timed out|No route to host|unreachable|Host is down",
        "{board} does not answer. Check its address, its power and its network.",
    ),
]
OTHER_PROBLEM = "{board} cannot run commands, for the reason above. Make sure that `ssh -t {login} sudo true` works."

# A .deb is an ar archive of a version, the control files and the data.
AR_MAGIC = b"!<arch>\n"
AR_HEADER_BYTES = 60
AR_SIZE_FIELD = slice(48, 58)
DEB_MEMBERS = 3


def access_problem(result: dict[str, object], board: str, login: str) -> str:
    """Why the first task on a board has failed, and the next step."""
    printed = " ".join(str(result.get(field, "")) for field in ("msg", "module_stdout", "module_stderr"))
    matches = (problem for pattern, problem in ACCESS_PROBLEMS if re.search(pattern, printed))
    return next(matches, OTHER_PROBLEM).format(board=board, login=login)


def address_problem(address: str, own_addresses: list[str], board: str) -> str:
    """Why a board with these addresses, such as 192.168.1.11/24, cannot hold the shared one; empty if it can."""
    try:
        shared = ipaddress.IPv4Address(address)
    except ValueError:
        return f"{address} is no IPv4 address"
    # keepalived assigns the shared address without a subnet.
    interfaces = [ipaddress.IPv4Interface(own) for own in own_addresses if not own.endswith("/32")]
    if any(interface.ip == shared for interface in interfaces):
        return f"{address} is the own address of {board}"
    subnets = sorted({interface.network for interface in interfaces})
    if any(subnet.network_address < shared < subnet.broadcast_address for subnet in subnets):
        return ""
    return f"{address} is no host address in the subnet of {board} ({', '.join(map(str, subnets)) or 'none'})"


def is_complete_package(path: str) -> bool:
    """False after an interrupted build or copy. The computer may lack dpkg, so the boards check the contents."""
    package = Path(path).read_bytes()
    end = len(AR_MAGIC)
    for _member in range(DEB_MEMBERS):
        start = end + end % 2
        size = package[start : start + AR_HEADER_BYTES][AR_SIZE_FIELD].strip()
        if not size.isdigit():
            return False
        end = start + AR_HEADER_BYTES + int(size)
    return package.startswith(AR_MAGIC) and end <= len(package)


class FilterModule:
    def filters(self) -> dict[str, Callable[..., object]]:
        return {
            "access_problem": access_problem,
            "address_problem": address_problem,
            "is_complete_package": is_complete_package,
        }

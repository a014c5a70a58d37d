#!/usr/bin/python
# SPDX-License-Identifier: MIT
"""Facts about a board: whether it can run a node, and how it was tuned."""

from __future__ import annotations

DOCUMENTATION = r"""
module: board_info
short_description: Gathers facts about a board and its tuning
version_added: 0.1.0
description:
  - Gathers everything in one call, because each SSH round trip takes a second on a small board. Changes nothing.
options:
  own_files:
    description: Paths of files that tuning may have left.
    type: list
    elements: path
    default: []
author:
  - The rusty-kv authors
attributes:
  check_mode:
    description: Can run in check mode.
    support: full
"""

EXAMPLES = r"""
- name: Inspect the board
  rusty_kv.cluster.board_info:
  register: seen
"""

RETURN = r"""
architecture:
  description: The Debian architecture; empty on a system without dpkg.
  returned: always
  type: str
glibc:
  description: The version of the GNU C library; empty on a system with another one.
  returned: always
  type: str
systemd:
  description: Whether systemd is installed.
  returned: always
  type: bool
ufw:
  description: Whether the firewall ufw is on.
  returned: always
  type: bool
addresses:
  description: Its IPv4 addresses with their prefix lengths, without loopback.
  returned: always
  type: list
  elements: str
time:
  description: Seconds since 1970, by its own clock.
  returned: always
  type: int
identity:
  description: Identifiers that must be unique; a value is empty if the board has none.
  returned: always
  type: dict
  contains:
    machine-id:
      description: The contents of /etc/machine-id.
      type: str
    SSH host key:
      description: The public ed25519 host key.
      type: str
tuned:
  description: Paths of those files of O(own_files) that are there.
  returned: always
  type: list
  elements: str
cmdline:
  description: The kernel command line of a Raspberry Pi; empty on other machines.
  returned: always
  type: str
"""

import os
import platform
import re
import time

from ansible.module_utils.basic import AnsibleModule


def content(path):
    try:
        with open(path, encoding="utf-8") as file:
            return file.read().strip()
    except FileNotFoundError:
        return ""


def output(module: AnsibleModule, program: str, *arguments: str) -> str:
    """Empty if the program is not installed."""
    path = module.get_bin_path(program)
    return str(module.run_command([path, *arguments], check_rc=True)[1]).strip() if path else ""


def main():
    module = AnsibleModule(argument_spec={"own_files": {"type": "list", "elements": "path", "default": []}}, supports_check_mode=True)
    module.exit_json(
        changed=False,
        architecture=output(module, "dpkg", "--print-architecture"),
        glibc=platform.libc_ver()[1],
        systemd=module.get_bin_path("systemctl") is not None,
        ufw="ENABLED=yes" in content("/etc/ufw/ufw.conf").splitlines(),
        addresses=re.findall(r"inet (\S+/\d+)", output(module, "ip", "-4", "address", "show", "up", "scope", "global")),
        time=int(time.time()),
        identity={
            "machine-id": content("/etc/machine-id"),
            # Without the trailing comment, which may change.
            "SSH host key": " ".join(content("/etc/ssh/ssh_host_ed25519_key.pub").split()[:2]),
        },
        tuned=[path for path in module.params["own_files"] if os.path.lexists(path)],
        cmdline=content("/boot/firmware/cmdline.txt"),
    )


if __name__ == "__main__":
    main()

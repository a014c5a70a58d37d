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
  description: The Debian architecture.
  returned: always
  type: str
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
import time

from ansible.module_utils.basic import AnsibleModule


def content(path):
    try:
        with open(path, encoding="utf-8") as file:
            return file.read().strip()
    except FileNotFoundError:
        return ""


def main():
    module = AnsibleModule(argument_spec={"own_files": {"type": "list", "elements": "path", "default": []}}, supports_check_mode=True)
    _code, architecture, _err = module.run_command(["dpkg", "--print-architecture"], check_rc=True)
    module.exit_json(
        changed=False,
        architecture=architecture.strip(),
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

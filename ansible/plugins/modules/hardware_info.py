#!/usr/bin/python
# SPDX-License-Identifier: MIT
"""Describes a board for a public report, without serial numbers or addresses."""

from __future__ import annotations

DOCUMENTATION = r"""
module: hardware_info
short_description: Describes a board's hardware and system
version_added: 0.3.0
description:
  - Returns the model, the system and the kind of the disk that holds the node's data. Changes nothing.
author:
  - The rusty-kv authors
attributes:
  check_mode:
    description: Can run in check mode.
    support: full
"""

EXAMPLES = r"""
- name: Describe the board
  rusty_kv.cluster.hardware_info:
  register: seen
"""

RETURN = r"""
hostname:
  description: Name of the board.
  returned: always
  type: str
board:
  description: Text for people under the keys model, system, kernel, cores, page_size, memory, disk and version; empty where unknown.
  returned: always
  type: dict
"""

import os
import re
import socket

from ansible.module_utils.basic import AnsibleModule

DATA = "/var/lib/rusty-kv"


def content(path: str) -> str:
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read().strip("\0\n ")
    except OSError:
        return ""


def output(module: AnsibleModule, *argv: str) -> str:
    code, out, _err = module.run_command(list(argv)) if module.get_bin_path(argv[0]) else (1, "", "")
    return out.strip() if code == 0 else ""


def setting(name: str, text: str) -> str:
    found = re.search(rf"^{name} ?= ?[\"']?(.*?)[\"']?$", text, re.MULTILINE)
    return found.group(1) if found else ""


def disk_kind(device: str) -> str:
    """From the device's path in sysfs. USB adapters often claim that an SSD rotates, so that flag is not used for them."""
    if "/mmc" in device:
        return "SD card or eMMC"
    if "/usb" in device:
        return "USB disk"
    if "/nvme" in device:
        return "NVMe SSD"
    if "/virt" in device:
        return "virtual or mapped device"
    rotates = content(device + "/queue/rotational") or content(device + "/../queue/rotational")
    return {"0": "SSD", "1": "hard disk"}.get(rotates, "unknown device")


def disk(module: AnsibleModule) -> str:
    data = setting("data_dir", output(module, "rusty-kvd", "--describe-config")) or DATA
    if not os.path.isdir(data):
        return ""
    number, space = os.stat(data).st_dev, os.statvfs(data)
    kind = disk_kind(os.path.realpath(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}"))
    # The last of several mounts hides the others.
    file_system = output(module, "findmnt", "--noheadings", "--output", "FSTYPE", "--target", data).rpartition("\n")[2]
    return f"{kind}, {file_system}, {space.f_blocks * space.f_frsize / 2**30:.1f} GiB"


def main() -> None:
    module = AnsibleModule(argument_spec={}, supports_check_mode=True)
    page_bytes, kernel = os.sysconf("SC_PAGE_SIZE"), os.uname()
    board = {
        "model": content("/proc/device-tree/model") or content("/sys/class/dmi/id/product_name"),
        "system": setting("PRETTY_NAME", content("/etc/os-release")),
        "kernel": f"{kernel.release} {kernel.machine}",
        "cores": str(os.cpu_count() or ""),
        "page_size": f"{page_bytes >> 10} KiB",
        "memory": f"{page_bytes * os.sysconf('SC_PHYS_PAGES') >> 20} MiB",
        "disk": disk(module),
        "version": output(module, "rusty-kvd", "--version").partition("\n")[0],
    }
    module.exit_json(changed=False, hostname=socket.gethostname(), board=board)


if __name__ == "__main__":
    main()

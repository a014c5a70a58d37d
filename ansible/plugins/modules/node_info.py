#!/usr/bin/python
# SPDX-License-Identifier: MIT
"""Facts about rusty-kv on a board: the packages, the node, and whether the running process is up to date.

The need for a restart follows from the running process, not from a handler, so an interrupted play cannot lose one.
"""

from __future__ import annotations

DOCUMENTATION = r"""
module: node_info
short_description: Gathers facts about rusty-kv on a board
version_added: 0.1.0
description:
  - Inspects the packages and the service, and queries the board's node. Changes nothing.
  - The need for a restart is derived from the running process, not from what a play has just changed, so the next play
    completes an interrupted one.
options:
  upgrade_to:
    description:
      - The version of the package that is wanted, V(latest) for the newest that apt knows, or nothing to keep what is there.
    type: str
    default: ""
  config:
    description: The desired content of O(config_file). It is only compared.
    type: str
    default: ""
  config_file:
    description: The file with the settings that come from Ansible. If empty, nothing is compared.
    type: str
    default: ""
author:
  - The rusty-kv authors
attributes:
  check_mode:
    description: Can run in check mode.
    support: full
"""

EXAMPLES = r"""
- name: Inspect the board
  rusty_kv.cluster.node_info:
  register: seen
"""

RETURN = r"""
installed:
  description: Version of the package rusty-kv; empty if it is not installed.
  returned: always
  type: str
wanted:
  description: Version that it should have. The same as O(installed) if it is to be kept; empty if apt knows none.
  returned: always
  type: str
protocols:
  description: Versions of the protocol between boards, of the installed package and of the wanted one; empty where there is none.
  returned: always
  type: dict
  contains:
    installed:
      description: What the node of this board speaks now.
      type: str
    wanted:
      description: What it will speak.
      type: str
half_done:
  description: Whether an installation of packages was interrupted, which has to be finished before the next one.
  returned: always
  type: bool
hostname:
  description: Name of the board, which its node has, too, unless it was given another.
  returned: always
  type: str
running:
  description: Whether the service is active.
  returned: always
  type: bool
program_replaced:
  description: Whether the service still runs a program that a package has replaced since.
  returned: always
  type: bool
changes:
  description: Short descriptions of the changes needed to reach the desired state; empty if there are none.
  returned: always
  type: list
  elements: str
blank:
  description: Whether it is certain that this board belongs to no cluster.
  returned: always
  type: bool
forgot:
  description: Whether files of an earlier node of this board are set aside here, because its disk had lost data.
  returned: always
  type: bool
node_id:
  description: Id of the node; empty while it has none, or if it cannot be read.
  returned: always
  type: str
cluster_id:
  description: Id of the cluster that the node belongs to; empty if it belongs to none.
  returned: always
  type: str
cluster_name:
  description: Name of that cluster.
  returned: always
  type: str
leads:
  description: Whether the node leads its cluster.
  returned: always
  type: bool
applied_index:
  description: How far the node has applied the log.
  returned: always
  type: int
alone:
  description: Whether the node reports that it is the only member of its cluster.
  returned: always
  type: bool
below_floor:
  description: Whether the cluster's feature level is below the lowest that this version works with; null if the node cannot tell.
  returned: always
  type: bool
"""

import glob
import json
import os
import re
import socket
import time

from ansible.module_utils.basic import AnsibleModule

PACKAGE = "rusty-kv"
PROGRAM = "rusty-kvd"
SERVICE = "rusty-kv.service"
SOCKET = "/run/rusty-kv/control.sock"
CONFIG = "/etc/rusty-kv"
DATA = "/var/lib/rusty-kv"
PROTOCOL = "rusty-kv-protocol-"
# The lowest feature level that nodes of this version work with, as in crates/shared/rules/src/floor.rs.
FLOOR = 12


def installed_package(module):
    """Its version, and the protocol that it speaks."""
    form = "${db:Status-Status}\\n${Version}\\n${Provides}"
    code, out, _err = module.run_command(["dpkg-query", "--show", "--showformat", form, PACKAGE])
    status, version, provided = out.split("\n") if code == 0 else ("", "", "")
    return (version, protocol(provided)) if status == "installed" else ("", "")


def wanted_package(module, upgrade_to, installed):
    """The same for the desired package."""
    version = upgrade_to
    if upgrade_to == "latest" or not (upgrade_to or installed[0]):
        _code, out, _err = module.run_command(["apt-cache", "policy", PACKAGE], environ_update={"LC_ALL": "C"})
        candidates = [line.split()[1] for line in out.splitlines() if line.strip().startswith("Candidate:")]
        version = candidates[0] if candidates and candidates[0] != "(none)" else ""
    if version in ("", installed[0]):
        return installed
    _code, out, _err = module.run_command(["apt-cache", "show", f"{PACKAGE}={version}"])
    return version, protocol(", ".join(line[9:] for line in out.splitlines() if line.startswith("Provides:")))


def protocol(provided):
    """The package provides a name with the protocol's number in it, so that it is known before anything is installed."""
    names = [name.strip() for name in provided.split(",")]
    return next((name[len(PROTOCOL) :] for name in names if name.startswith(PROTOCOL)), "")


def half_done():
    """Whether dpkg was interrupted, for example by a power cut."""
    return any(name.isdigit() for name in os.listdir("/var/lib/dpkg/updates"))


def main_process(module):
    """0 unless the service is up: one that dies at every start has a process, too, now and then."""
    _code, out, _err = module.run_command(["systemctl", "show", "--property", "ActiveState,MainPID", SERVICE])
    shown = dict(line.split("=", 1) for line in out.splitlines() if "=" in line)
    return int(shown.get("MainPID", 0)) if shown.get("ActiveState") == "active" else 0


def started_at(pid):
    """By the current clock, which may have jumped since the process started."""
    with open(f"/proc/{pid}/stat", encoding="utf-8") as stat, open("/proc/uptime", encoding="utf-8") as uptime:
        # The name of the program, in brackets, may hold spaces; the start is the 20th field after it.
        ticks = int(stat.read().rpartition(")")[2].split()[19])
        age = float(uptime.read().split()[0]) - ticks / os.sysconf("SC_CLK_TCK")
    return time.time() - age


def is_replaced(pid):
    return os.readlink(f"/proc/{pid}/exe").endswith(" (deleted)")


def outdated(pid):
    """The reasons why the process needs a restart."""
    reasons = []
    if is_replaced(pid):
        reasons.append("restart: another version is installed than the one that runs")
    started = started_at(pid)
    paths = [CONFIG, CONFIG + "/conf.d", *glob.glob(CONFIG + "/*.toml"), *glob.glob(CONFIG + "/conf.d/*.toml")]
    # ctime, because packages and copies preserve an old mtime.
    changed = [path for path in paths if os.path.exists(path) and os.stat(path).st_ctime > started]
    if changed:
        reasons.append(f"restart: {changed[-1]} was changed after the node had started")
    return reasons


def asked(module):
    """The ids and role that the running node reports; None if it does not respond."""
    # The socket selects this node, whatever else mDNS finds.
    command = [PACKAGE, "--output", "json", "--timeout", "5s", "status"]
    code, out, _err = module.run_command(command, environ_update={"RUSTY_KV_SOCKET": SOCKET})
    if code != 0:
        return None
    status = json.loads(out)
    _code, own, _err = module.run_command(["hostname", "--all-ip-addresses"])
    itself = which(status, own.split(), socket.gethostname())
    return {
        "node_id": itself.get("node_id", ""),
        "cluster_id": status.get("cluster_id", ""),
        "cluster_name": status["cluster_name"],
        "leads": itself.get("role") == "leader",
        "applied_index": itself.get("applied_index", 0),
        "alone": len(status["members"]) == 1,
        "below_floor": is_below_floor(status),
    }


def is_below_floor(status):
    """Whether the cluster's feature level is below the floor; None if the status does not show that."""
    # Version 0.1.0 prints no levels, and has level 0.
    if status.get("feature_level", 0) >= FLOOR:
        return False
    if any(member["reachable"] and member.get("feature_level", 0) < FLOOR for member in status["members"]):
        return True
    # Without a leader, nodes that have just started may not have applied the entry that raised the level.
    return True if "leader_id" in status else None


def which(status, addresses, hostname):
    """The node of this board. By its address: a board with a new card has the name of the member that it was."""
    answering = [member for member in status["members"] if member["reachable"]]
    here = [member for member in answering if any(host(address) in addresses for address in member["addresses"])]
    named = [node for node in answering + status["pending"] if node["name"] == hostname]
    return (here or named or [{}])[0]


def host(address):
    """Without the port, and without the brackets of IPv6."""
    return address.rpartition(":")[0].strip("[]")


def described(module):
    """What the data of a stopped node says; None if it cannot be read."""
    _code, out, _err = module.run_command([PROGRAM, "--describe-data"])
    return read_description(out)


def left_behind():
    """The same, as it was when the package was removed."""
    try:
        with open(DATA + "/removed.toml", encoding="utf-8") as file:
            return read_description(file.read())
    except FileNotFoundError:
        return None


def read_description(text):
    fields = dict(re.findall(r"^(\w+) = [\"'](.*)[\"']$", text, re.MULTILINE))
    if "node_id" not in fields and fields.get("trouble") != "uninhabited":
        return None
    return {name: fields.get(name, "") for name in ("node_id", "cluster_id", "cluster_name")}


def holds(path, text):
    try:
        with open(path, encoding="utf-8") as file:
            return file.read() == text
    except FileNotFoundError:
        return False


def held():
    """The entries of the data directory, without the lost+found of a dedicated file system."""
    return set(os.listdir(DATA)) - {"lost+found"} if os.path.isdir(DATA) else set()


def changes(module, installed, wanted, pid):
    """What a run would do to the node."""
    needed = []
    if not installed:
        needed.append(f"install {PACKAGE} {wanted}".rstrip())
    elif wanted != installed:
        needed.append(f"replace version {installed} by {wanted}")
    path = module.params["config_file"]
    if path and not holds(path, module.params["config"]):
        needed.append(f"write {path}")
    return needed + (outdated(pid) if pid else ["start the node"])


def main():
    spec = {name: {"type": "str", "default": ""} for name in ("upgrade_to", "config", "config_file")}
    module = AnsibleModule(argument_spec=spec, supports_check_mode=True)
    package = installed_package(module)
    installed, speaks = package
    wanted, will_speak = wanted_package(module, module.params["upgrade_to"], package)
    pid = main_process(module)
    if installed:
        said = asked(module) if pid else described(module)
    else:
        said = left_behind()
    # An unresponsive node may be a member with a broken program, so it counts as blank only if it has no data.
    blank = not said["cluster_id"] if said else not held()
    nothing = {
        "node_id": "",
        "cluster_id": "",
        "cluster_name": "",
        "leads": False,
        "applied_index": 0,
        "alone": False,
        "below_floor": None,
    }
    module.exit_json(
        changed=False,
        installed=installed,
        wanted=wanted,
        protocols={"installed": speaks, "wanted": will_speak},
        half_done=half_done(),
        hostname=socket.gethostname(),
        running=pid != 0,
        program_replaced=pid != 0 and is_replaced(pid),
        changes=changes(module, installed, wanted, pid),
        blank=blank,
        forgot=bool(glob.glob(DATA + "/aside.*")),
        **{**nothing, **(said or {})},
    )


if __name__ == "__main__":
    main()

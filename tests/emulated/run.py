"""Runs one part of the stage `emulated`. Usage: run.py PART IMAGES PACKAGES CLIENT

IMAGES is the directory of make-card, PACKAGES has the arm64 packages, and CLIENT is the command line for this machine.
The part `power` continues with the cards of `cluster` if these have the same packages.

The parts:
- `cluster`: `apt install` of the real packages; the README's commands, with mDNS; a camera at the shared address
  while its holder stops; thumbnails; a backup by its unit.
- `power`: all boards lose power under uploads; one loses it while `apt upgrade` unpacks, another while it configures.
- `turns`: each board loses power in turn, under uploads.
- `pi3`: one board with the Pi 3's chip and SD controller stores pictures, also from Python, and loses power.

Every board must then return every acknowledged file, and no unit may have been killed for memory or by its system
call filter.
"""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import time
import traceback
from pathlib import Path

from boards import NETWORK, Board, each, eventually, make_bridge, run
from camera import Camera, request

ROOT = Path(__file__).parents[2]
JPEG = (ROOT / "docs/images/page.jpg").read_bytes()
SHARED = f"{NETWORK}.50"
PART_TIMEOUT = "45m"
SETTINGS = f"""\
[network]
shared_name = "cams"
shared_address = "{SHARED}"
""".encode()
# Five times the election timeouts of the package: the boards share this machine, and are emulated.
TIMING = b"[timing]\nheartbeat_ms = 500\nelection_min_ms = 5000\nelection_max_ms = 10000\n"
# Five times the unit's watchdog. It counts from exec, and can expire while an emulated board is busy booting.
ADDRESS_WATCHDOG = b"[Service]\nWatchdogSec=50\n"
# Stores a small and a large value. It gets a token and a prefix as arguments, and the large value on standard input.
PYTHON_PROGRAM = b"""\
import sys

import rusty_kv

token, prefix = sys.argv[1:]
kv = rusty_kv.connect(token=token, timeout=120)
kv.set(prefix + "small", "21.5")
kv.upload(prefix + "large", sys.stdin.buffer.read())
sys.stdout.buffer.write(kv.get(prefix + "small") + kv.get(prefix + "large"))
"""


def commands(page, heading):
    """The lines of the shell examples in a section of the manual, without their comments."""
    section = (ROOT / page).read_text().split(f"# {heading}\n")[1].split("\n## ")[0].split("\n### ")[0]
    blocks = re.findall(r"```sh\n(.*?)```", section, re.DOTALL)
    return [line.split("  #")[0].strip() for line in "".join(blocks).splitlines() if line]


class Site:
    """The boards, and the owner's computer."""

    def __init__(self, models, images, packages, client):
        self.packages = sorted(path for path in packages.glob("rusty-kv*_arm64.deb") if "dbgsym" not in path.name)
        assert len(self.packages) == 2, f"{packages} has {self.packages}"
        (self.python_package,) = packages.glob("python3-rusty-kv_*_arm64.deb")
        self.dir = images / f"cards-{len(models)}"
        self.boards = [Board(number, model, images, self.dir) for number, model in enumerate(models, 1)]
        self.client = client
        self.stamp = hashlib.sha256(b"".join(path.read_bytes() for path in self.packages)).hexdigest()
        self.acknowledged = {}

    def computer(self, script):
        """With the command line of this machine. Its curl knows the first board's name, as avahi would provide it."""
        home = self.dir / "home"
        home.mkdir(exist_ok=True)
        (home / ".curlrc").write_text(f"resolve = pi1.local:50080:{NETWORK}.1\n")
        prelude = f'set -e; command_line() {{ "{self.client}" --timeout 2m "$@"; }}; alias rusty-kv=command_line\n'
        return run(["sh", "-c", prelude + script], cwd=home, env={"HOME": str(home), "PATH": os.environ["PATH"]})

    def admin(self, arguments):
        return json.loads(self.boards[0].run(f"sudo rusty-kv --timeout 5m -o json {arguments}").stdout)

    def wait_until_healthy(self):
        self.boards[0].run("sudo rusty-kv --timeout 10m wait --healthy")

    def holder(self):
        def holders():
            found = [board for board in self.boards if board.run(f"ip address show to {SHARED}").stdout]
            return found[0] if len(found) == 1 else None

        return eventually("one board holds the address", holders)

    def logins(self):
        return json.loads((self.dir / "logins.json").read_text())

    def camera(self, address=SHARED):
        camera = Camera(address, self.logins()["camera"], JPEG)
        camera.acknowledged = self.acknowledged
        return camera

    def more_uploads(self):
        wanted = len(self.acknowledged) + 6
        eventually("the camera's uploads are acknowledged", lambda: len(self.acknowledged) >= wanted)

    def check_uploads(self):
        """Every board returns every acknowledged file."""
        viewer, files = self.logins()["viewer"], dict(self.acknowledged)

        def check(board):
            for path, body in files.items():

                def answered(path=path):
                    status, found = request(board.address, viewer, "GET", path)
                    return status not in (0, 503) and (status, found)

                status, found = eventually(f"{board.name} answers for {path}", answered)
                assert (status, found) == (200, body), f"{board.name}: {path}: {status} {found[:200]}"

        each(self.boards, check)
        print(f"    {len(files)} acknowledged files are intact at each board")


def flash_and_install(site):
    shutil.rmtree(site.dir, ignore_errors=True)
    site.dir.mkdir()
    install = next(line for line in commands("README.md", "Set up a cluster") if "apt install" in line)

    def set_up(board):
        board.flash()
        board.power_on()
        for package in site.packages:
            board.write(package.name, package.read_bytes())
        board.write("/etc/rusty-kv/conf.d/timing.toml", TIMING)
        board.write("/etc/systemd/system/rusty-kv-address.service.d/timing.conf", ADDRESS_WATCHDOG)
        board.run(install)
        board.run("systemctl is-active rusty-kv")
        return board.run("uname -m; getconf PAGESIZE").text.split()

    expected = [["aarch64", "16384" if board.model == "pi5" else "4096"] for board in site.boards]
    assert each(site.boards, set_up) == expected


def readme_works(site):
    """No address is configured anywhere: the boards and the computer find each other by mDNS."""
    site.computer(
        f"cp '{ROOT}/docs/images/page.jpg' beach.jpg; mkdir photos; cp '{ROOT}/tests/photo/astronaut.png' photos"
    )
    lines = commands("README.md", "Set up a cluster")
    first, printed = site.boards[0], {}
    for line in lines[next(i for i, line in enumerate(lines) if "apt install" in line) + 1 :]:
        for placeholder, value in printed.items():
            line = line.replace(placeholder, value)
        if "cluster join" in line:
            for board in site.boards[1:]:
                board.run(line)
            site.wait_until_healthy()
            continue
        text = (first.run(line) if line.startswith("sudo") else site.computer(line)).text
        if token := re.search(r"rkv1\.\S+", text):
            printed["rkv1.…"] = token[0]
        if "key new" in line:
            printed["ID:SECRET"] = re.search(r"-u '?(\w+:\w+)", text)[1]
        if "copy.jpg" in line:
            site.computer("cmp beach.jpg copy.jpg; rm copy.jpg")


def make_logins(site):
    logins = {"camera": site.admin("camera add gate"), "viewer": site.admin("key new viewer --role read --allow-http")}
    (site.dir / "logins.json").write_text(json.dumps(logins))


def camera_follows_the_shared_address(site):
    for board in site.boards:
        board.write("/etc/rusty-kv/conf.d/shared.toml", SETTINGS)
        board.run("sudo systemctl enable rusty-kv-address; sudo systemctl restart rusty-kv")
        site.wait_until_healthy()
    with site.camera():
        site.more_uploads()
        holder = site.holder()
        other = next(board for board in site.boards if board != holder)
        for name, address in [("cams", SHARED), (holder.name, holder.address)]:
            found = eventually(
                f"{name}.local resolves",
                lambda name=name: other.run(f"getent ahostsv4 {name}.local", check=False).stdout,
            )
            assert {line.split()[0] for line in found.decode().splitlines()} == {address}, f"{name}: {found}"
        holder.run("sudo systemctl stop rusty-kv")
        site.more_uploads()
        assert site.holder() != holder
        holder.run("sudo systemctl start rusty-kv")
    site.wait_until_healthy()
    site.check_uploads()


def each_board_makes_a_thumbnail(site):
    key = next(path for path in site.acknowledged if path.endswith(".jpg"))[1:]
    path = f"/-/thumbnail?key={key}&revision={site.admin(f'list {key}')['modify_revision']}"
    for board in site.boards:
        status, small = request(board.address, site.logins()["viewer"], "GET", path)
        assert status == 200 and small.startswith(b"\xff\xd8") and len(small) < len(JPEG), (
            f"{board.name}: {small[:200]}"
        )
        status, large = request(board.address, site.logins()["viewer"], "GET", f"{path}&size=1280")
        assert status == 200 and len(large) > len(small), f"{board.name}: {large[:200]}"


def nightly_backup_works(site):
    board = site.boards[0]
    board.run('sudo systemctl start "$(systemd-escape --path --template=rusty-kv-backup@.service /var/backups/home)"')
    board.run("sudo rusty-kv backup --verify /var/backups/home")
    keys = json.loads(board.run("sudo sh -c 'cat /var/backups/home/moments/*.json'").stdout)["keys"]
    assert keys >= len(site.acknowledged) > 0, keys


def no_unit_was_killed(site):
    """Since the cards were flashed. A call that the filter forbids fails with EPERM, or kills the process."""
    for board in site.boards:
        journal = board.run("sudo journalctl --no-pager --output=short-monotonic").text
        (site.dir / f"{board.name}.journal").write_text(journal)
        assert "Started rusty-kv.service" in journal
        killed = r"oom-kill|Out of memory|code=(killed|dumped)|Watchdog timeout|(rusty-kv|Keepalived).*Operation not permitted"
        found = [line for line in journal.splitlines() if re.search(killed, line)]
        assert not found, "\n".join(found)
        peak = board.run("grep VmHWM /proc/$(pgrep --oldest --exact --uid rusty-kv rusty-kvd)/status").text.split()[1]
        print(f"    {board.name} ({board.model}): the node had at most {int(peak) // 1024} MiB")


def keep_cards(site):
    each(site.boards, lambda board: board.run("sync"))
    (site.dir / "packages").write_text(site.stamp)


def set_up_cluster(site):
    stamp = site.dir / "packages"
    if stamp.exists() and stamp.read_text() == site.stamp:
        stamp.unlink()
        each(site.boards, Board.power_on)
        site.wait_until_healthy()
    else:
        for step in (flash_and_install, readme_works, make_logins, camera_follows_the_shared_address):
            step(site)


def cut_under_uploads(site, boards, address=SHARED):
    with site.camera(address):
        site.more_uploads()
        each(boards, Board.cut_power)
        if len(boards) < len(site.boards):
            site.more_uploads()
        each(boards, Board.power_on)
        site.wait_until_healthy()
        site.more_uploads()


def all_boards_lose_power(site):
    cut_under_uploads(site, site.boards, SHARED if len(site.boards) > 1 else site.boards[0].address)
    site.check_uploads()


def each_board_loses_power(site):
    for board in site.boards:
        cut_under_uploads(site, [board])
    site.check_uploads()


def offer_version(site, board, version):
    """The same programs as a new version, in an apt repository on the board's card."""
    index = b""
    for package in site.packages:
        files, new = site.dir / "unpacked", site.dir / f"{package.name.split('_')[0]}.deb"
        run(["dpkg-deb", "--raw-extract", package, files])
        control = re.sub(rb"(?m)^Version: .*", b"Version: " + version.encode(), (files / "DEBIAN/control").read_bytes())
        (files / "DEBIAN/control").write_bytes(control)
        run(["dpkg-deb", "-Zgzip", "--build", files, new])
        shutil.rmtree(files)
        data = new.read_bytes()
        board.write(f"/srv/apt/{new.name}", data)
        index += (
            control.strip()
            + f"\nFilename: ./{new.name}\nSize: {len(data)}\nSHA256: {hashlib.sha256(data).hexdigest()}\n\n".encode()
        )
    board.write("/srv/apt/Packages", index)
    board.write("/etc/apt/sources.list", b"deb [trusted=yes] file:/srv/apt ./\n")
    board.run("sudo apt-get update; sync")


def power_is_cut_during_apt_upgrade(site):
    """Once while the node's files are unpacked, and once while its package is configured."""
    (repair,) = commands("docs/upgrading.md", "A power cut during an upgrade")
    for board, version, phase in [(site.boards[1], "98", "Unpacking"), (site.boards[2], "99", "Setting up")]:
        offer_version(site, board, version)
        with site.camera():
            site.more_uploads()
            command = [*board.ssh(), "sudo apt upgrade --yes 2>&1"]
            with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as upgrade:
                assert any(line.startswith(f"{phase} rusty-kv (") for line in upgrade.stdout), "apt has ended"
                time.sleep(1)
                board.cut_power()
            site.more_uploads()
            board.power_on()
            status = "dpkg-query --show --showformat '${Version} ${db:Status-Abbrev},' rusty-kv rusty-kv-cli"
            left = board.run(status).text
            assert left != f"{version} ii ," * 2, "the upgrade was over before the cut"
            is_back = board.run("systemctl is-active rusty-kv", check=False).returncode == 0
            print(f"    cut at '{phase}': dpkg has {left} and the node {'runs' if is_back else 'does not run'}")
            board.run(repair, stdin=b"y\n" * 9)
            assert board.run(status).text == f"{version} ii ," * 2
            site.wait_until_healthy()
            site.more_uploads()
    site.check_uploads()


def one_board_stores_pictures(site):
    site.admin("cluster create --voters 1")
    site.wait_until_healthy()
    make_logins(site)
    with site.camera(site.boards[0].address):
        site.more_uploads()
    site.check_uploads()


def python_module_stores_values(site):
    """The module is installed as the manual says, and finds the node by itself. Later steps check its values again."""
    board, large = site.boards[0], os.urandom(300_000)
    board.write(site.python_package.name, site.python_package.read_bytes())
    board.run(next(line for line in commands("docs/python.md", "Install") if line.startswith("sudo apt install")))

    token = re.search(r"rkv1\.\S+", board.run("sudo rusty-kv --timeout 5m token new --client").text)[0]
    # Only keys in a bucket can be read by HTTP.
    prefix = site.logins()["camera"]["prefix"]
    board.write("program.py", PYTHON_PROGRAM)
    assert board.run(f"python3 program.py {token} {prefix}", stdin=large).stdout == b"21.5" + large
    site.acknowledged |= {f"/{prefix}small": b"21.5", f"/{prefix}large": large}


THREE = ["a53", "pi5", "pi5"]
PARTS = {
    "cluster": (THREE, [flash_and_install, readme_works, make_logins, camera_follows_the_shared_address,
                        each_board_makes_a_thumbnail, nightly_backup_works, no_unit_was_killed, keep_cards]),
    "power": (THREE, [set_up_cluster, all_boards_lose_power, power_is_cut_during_apt_upgrade, no_unit_was_killed, keep_cards]),
    "turns": (THREE, [set_up_cluster, each_board_loses_power, no_unit_was_killed]),
    "pi3": (["pi3"], [flash_and_install, one_board_stores_pictures, each_board_makes_a_thumbnail,
                      python_module_stores_values, all_boards_lose_power, no_unit_was_killed]),
}  # fmt: skip


def main():
    if os.getpid() != 1:
        # A network without a route to anywhere else, and processes that all end with this one.
        unshare = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"]
        os.execvp("timeout", ["timeout", "--signal=KILL", PART_TIMEOUT, *unshare, sys.executable, "-Bu", *sys.argv])
    part, *paths = sys.argv[1:]
    run(["mount", "-t", "tmpfs", "run", "/run"])
    make_bridge()
    models, steps = PARTS[part]
    site = Site(models, *(Path(path).resolve() for path in paths))
    for passed, step in enumerate(steps):
        began = time.monotonic()
        try:
            step(site)
        except (AssertionError, subprocess.SubprocessError):
            traceback.print_exc()
            for board in site.boards:
                if board.qemu and board.qemu.poll() is None:
                    journal = board.run("sudo journalctl --no-pager", check=False).stdout
                    (site.dir / f"{board.name}.journal").write_bytes(journal)
            # Otherwise the next part would delete the consoles when it flashes its cards.
            kept = site.dir.with_name(f"cards-failed-{part}")
            shutil.rmtree(kept, ignore_errors=True)
            site.dir.rename(kept)
            print(f"test {part}::{step.__name__} ... FAILED\nconsoles and journals are in {kept}")
            print(f"test result: FAILED. {passed} passed; 1 failed; 0 ignored")
            return 1
        print(f"test {part}::{step.__name__} ... ok <{time.monotonic() - began:.3f}s>")
    print(f"test result: ok. {len(steps)} passed; 0 failed; 0 ignored")
    return 0


if __name__ == "__main__":
    sys.exit(main())

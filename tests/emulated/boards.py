"""Whole arm64 boards in QEMU, each with its own kernel, systemd, 512 MB and a slow card, on one bridge.

A card writes 10 MB and 100 requests a second. In a cluster, one board is a Cortex-A53 with pages of 4 KiB, and
two are Cortex-A76 with pages of 16 KiB, as in a Pi 5. A power cut kills QEMU.
"""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

NETWORK = "10.77.0"
# Emulation is ten to twenty times slower than a board, and the boards share this machine's processors.
BOOT_TIMEOUT_S = 900
COMMAND_TIMEOUT_S = 900
# About a card of class 10.
BANDWIDTH = "throttling.bps-read=20000000,throttling.bps-write=10000000"
# Not for QEMU's SD card: it makes a request of each sector, and stops all processors until that is done.
IOPS = "throttling.iops-read=1500,throttling.iops-write=100"

VIRT = "-M virt -m 512 -smp 2 -drive if=none,id=card,{card}," + IOPS
VIRT += " -device virtio-blk-device,drive=card -device virtio-net-device,netdev=lan,mac={mac}"
# Each model's kernel, QEMU's options and the kernel's.
MODELS = {
    "a53": ("4k", f"{VIRT} -cpu cortex-a53", "console=ttyAMA0"),
    "pi5": ("16k", f"{VIRT} -cpu cortex-a76", "console=ttyAMA0"),
    # The first serial port belongs to Bluetooth. The power driver panics, because QEMU lacks its registers.
    # cdc_subset races cdc_ether for QEMU's network adapter, and cannot drive it.
    "pi3": (
        "4k",
        "-M raspi3ap -dtb 4k.dtb -drive if=sd,{card} -device usb-net,netdev=lan,mac={mac} -serial null",
        "console=ttyS1,115200 initcall_blacklist=bcm2835_pm_driver_init module_blacklist=cdc_subset",
    ),
}
# In some boots, Linux misses that the adapter is attached to QEMU's USB controller. The Pi 3 then has no network.
USB_ADAPTER_LOST = b".usb: Not connected"
BOOT_ATTEMPTS = 5


def run(command, *, check=True, stdin=None, **options):
    """Returns the finished process, whose `text` is all that it printed."""
    done = subprocess.run(
        command, input=stdin or b"", capture_output=True, timeout=COMMAND_TIMEOUT_S, check=False, **options
    )
    done.text = (done.stdout + done.stderr).decode(errors="replace")
    assert not check or done.returncode == 0, f"{command[-1]}: exit code {done.returncode}: {done.text}"
    return done


def eventually(what, probe, timeout_s=300):
    """Returns the first true result of `probe`."""
    deadline = time.monotonic() + timeout_s
    while not (result := probe()):
        assert time.monotonic() < deadline, f"not within {timeout_s} s: {what}"
        time.sleep(3)
    return result


def each(boards, action):
    """Runs the action for all boards at once."""
    with ThreadPoolExecutor() as pool:
        return list(pool.map(action, boards))


def make_bridge():
    """In the caller's own network namespace, which has no other interface."""
    lines = ["link set lo up", "link add lan up type bridge mcast_snooping 0", f"address add {NETWORK}.254/24 dev lan"]
    for number in (1, 2, 3):
        lines += [f"tuntap add tap{number} mode tap", f"link set tap{number} master lan up"]
    run(["ip", "-batch", "-"], stdin="\n".join(lines).encode())


class Board:
    """`images` is the directory of make-card. The board's card and its console log are in `cards`."""

    def __init__(self, number, model, images: Path, cards: Path):
        self.number, self.model, self.images = number, model, images
        self.name, self.address = f"pi{number}", f"{NETWORK}.{number}"
        # On a qcow2 file, QEMU's SD card loses synced data when QEMU is killed. On a raw file it does not.
        self.format = "raw" if model == "pi3" else "qcow2"
        self.card = cards / f"{self.name}-{model}.{self.format}"
        self.console = self.card.with_suffix(".log")
        self.qemu, self.boot_offset = None, 0

    def _tool(self, name):
        libraries = self.images / "qemu/usr/lib/x86_64-linux-gnu"
        return [libraries / "ld-linux-x86-64.so.2", "--library-path", libraries, self.images / "qemu/usr/bin" / name]

    def flash(self):
        image = self.images / "card.img"
        if self.format == "raw":
            run(["cp", "--sparse=always", image, self.card])
        else:
            run([*self._tool("qemu-img"), "create", "-f", "qcow2", "-F", "raw", "-b", image, self.card])

    def _start_qemu(self):
        kernel, machine, options = MODELS[self.model]
        card = f"file={self.card},format={self.format},{BANDWIDTH}"
        mac = f"52:54:00:77:00:0{self.number}"
        command = [*self._tool("qemu-system-aarch64"), *(word.format(card=card, mac=mac) for word in machine.split())]
        command += [
            "-kernel",
            f"{kernel}.kernel",
            "-initrd",
            f"{kernel}.initrd",
            "-display",
            "none",
            "-monitor",
            "none",
        ]
        command += ["-append", f"{options} ro systemd.hostname={self.name} systemd.default_device_timeout_sec=600"]
        command += ["-netdev", f"tap,id=lan,ifname=tap{self.number},script=no,downscript=no", "-serial", "stdio"]
        with self.console.open("ab") as log:
            self.boot_offset = log.tell()
            self.qemu = subprocess.Popen(command, cwd=self.images, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def power_on(self):
        """Returns once the board has finished booting."""

        def adapter_is_lost():
            return USB_ADAPTER_LOST in self.console.read_bytes()[self.boot_offset :]

        def has_booted():
            assert self.qemu.poll() is None, f"QEMU has ended; see {self.console}"
            state = self.run("systemctl is-system-running --wait", check=False).stdout.strip()
            return state in (b"running", b"degraded")

        for _ in range(BOOT_ATTEMPTS):
            self._start_qemu()
            eventually(f"{self.name} boots", lambda: adapter_is_lost() or has_booted(), BOOT_TIMEOUT_S)
            if not adapter_is_lost():
                return
            print(f"    {self.name} did not find its network adapter")
            self.cut_power()
        raise AssertionError(f"{self.name} had no network in {BOOT_ATTEMPTS} boots")

    def cut_power(self):
        """The board's memory is lost, with its page cache."""
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()
        run([*self.ssh(), "-O", "exit"], check=False)

    def ssh(self):
        options = ["BatchMode=yes", "ConnectTimeout=60", "LogLevel=ERROR", "StrictHostKeyChecking=no"]
        # One connection for all commands, because a handshake takes seconds.
        options += [
            "UserKnownHostsFile=/dev/null",
            "ControlMaster=auto",
            "ControlPersist=yes",
            "ControlPath=/run/ssh-%h",
        ]
        return ["ssh", "-F", "/dev/null", "-i", self.images / "key", *(f"-o{o}" for o in options), f"pi@{self.address}"]

    def run(self, script, **options):
        """As the user `pi`. Every command must succeed."""
        return run([*self.ssh(), f"set -e; {script}"], **options)

    def write(self, path, content: bytes):
        self.run(f"sudo mkdir -p $(dirname {path}); sudo tee {path} >/dev/null", stdin=content)

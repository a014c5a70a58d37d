"""Serves a disk image through FUSE, as slowly as an SD card of class A1 may be.

usage: sd_card.py IMAGE MOUNTPOINT WRITE_BYTES_PER_S

MOUNTPOINT/card is the image. Requests are served one at a time. One that does not continue the last of its kind pays for
a seek, by the class's 500 writes and 1,500 reads a second. Flushes cost nothing. MOUNTPOINT/busy has the seconds that all
requests have cost so far, which the load of the machine does not change.
"""

import os
import stat
import sys
import time

from fusepy import FUSE, Operations

READ_BYTES_PER_S = 40e6
# The time that a request spends in FUSE and in this program is part of the model's, not added to it.
OVERHEAD_S = 0.0005
BUSY_FILE_BYTES = 32


class Head:
    """The position and the speed of either reads or writes."""

    def __init__(self, seeks_per_s, bytes_per_s):
        self.seek_s, self.bytes_per_s, self.offset = 1 / seeks_per_s, bytes_per_s, None

    def move(self, offset, length):
        seek_s = 0 if offset == self.offset else self.seek_s
        self.offset = offset + length
        return seek_s + length / self.bytes_per_s


class Card(Operations):
    def __init__(self, image, write_bytes_per_s):
        self.image = os.open(image, os.O_RDWR)
        self.reads, self.writes = Head(1500, READ_BYTES_PER_S), Head(500, write_bytes_per_s)
        self.busy_until = 0
        self.busy_s = 0

    def occupy(self, seconds):
        self.busy_s += seconds
        now = time.monotonic()
        self.busy_until = max(self.busy_until, now - OVERHEAD_S) + seconds
        time.sleep(max(0, self.busy_until - now))

    def getattr(self, path, _handle=None):
        if path == "/card":
            return {"st_mode": stat.S_IFREG | 0o600, "st_size": os.fstat(self.image).st_size}
        if path == "/busy":
            return {"st_mode": stat.S_IFREG | 0o400, "st_size": BUSY_FILE_BYTES}
        return {"st_mode": stat.S_IFDIR | 0o700}

    def read(self, path, length, offset, _handle):
        if path == "/busy":
            return f"{self.busy_s:{BUSY_FILE_BYTES}.6f}".encode()[offset : offset + length]
        self.occupy(self.reads.move(offset, length))
        return os.pread(self.image, length, offset)

    def write(self, _path, data, offset, _handle):
        self.occupy(self.writes.move(offset, len(data)))
        return os.pwrite(self.image, data, offset)


image, mountpoint, rate = sys.argv[1:]
FUSE(Card(image, float(rate)), mountpoint, foreground=True, nothreads=True, direct_io=True, big_writes=True)

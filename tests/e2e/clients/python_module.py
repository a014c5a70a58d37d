"""Tests of the installed module. $RUSTY_KV_ADDR has the nodes, and `tests/python` selects a class for its cluster."""

import gzip
import io
import multiprocessing
import os
import random
import signal
import subprocess
import sys
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from pathlib import Path
from unittest import mock

import rusty_kv

# Empty, and on both sides of the limits for an inline value and for one chunk.
SIZES = [0, 5, 64 << 10, (64 << 10) + 1, 1_000_000]
# A thread stops only after its current sync, which takes a while on a busy disk.
FREEZE_LIMIT_S = 30


class Calls(unittest.TestCase):
    """Needs a closed cluster, $TOKEN with one use, and $READ_TOKEN for the prefix `shared/`."""

    @classmethod
    def setUpClass(cls):
        def connect(_):
            return rusty_kv.connect(token=os.environ["TOKEN"], timeout=60)

        # Neither a login that cannot be stored nor a race may use the token up.
        with mock.patch.dict(os.environ, HOME="/dev/null", XDG_CONFIG_HOME="/dev/null"):
            cls().assertRaises(rusty_kv.FileError, connect, 0)
        with ThreadPoolExecutor(4) as pool:
            cls.kv, *_ = pool.map(connect, range(4))

    def test_values_of_any_size_by_every_route(self):
        for size in SIZES:
            value = random.Random(size).randbytes(size)
            Path("source").write_bytes(value)
            Path("source.gz").write_bytes(gzip.compress(value))
            with open("source", "rb") as plain, gzip.open("source.gz") as packed:
                for source in [value, memoryview(value), "source", Path("source"), io.BytesIO(value), plain, packed]:
                    self.assertTrue(self.kv.upload("files/one", source))
                    self.assertEqual(self.kv.get("files/one"), value, (size, source))
                    self.assertTrue(self.kv.delete("files/one"))

            self.kv.set("files/one", value)
            target = io.BytesIO()
            self.assertEqual([self.kv.download("files/one", to) for to in (target, "target")], [size, size])
            self.assertEqual([target.getvalue(), Path("target").read_bytes()], [value, value])
            self.assertEqual(list(self.kv.items("files/")), [("files/one", value)])

    def test_text_and_keys_that_are_not_text(self):
        self.kv.set("text/ä", "21,5 °C")
        self.kv.set(b"text/\xff", b"\xff")
        self.assertEqual(self.kv.get("text/ä".encode()), "21,5 °C".encode())
        self.assertEqual([self.kv.get(key) for key in self.kv.keys("text/")], ["21,5 °C".encode(), b"\xff"])
        self.assertEqual(self.kv.get("text/absent", "default"), "default")

    def test_a_failed_transfer_changes_nothing(self):
        class Breaks(io.RawIOBase):
            left = 500_000

            def read(self, size):
                self.left -= size
                if self.left < 0:
                    raise ZeroDivisionError
                return bytes(size)

        written = io.BytesIO()
        written.write(b"a picture")
        self.kv.set("kept", "old")
        for source, error in [
            (Breaks(), ZeroDivisionError),
            (written, ValueError),
            (io.StringIO("text"), TypeError),
            ("no such file", FileNotFoundError),
            (".", OSError),
        ]:
            self.assertRaises(error, self.kv.upload, "kept", source)
        self.assertEqual(self.kv.get("kept"), b"old")

        Path("mine").write_text("old")
        self.assertRaises(KeyError, self.kv.download, "absent", "mine")
        self.assertEqual(Path("mine").read_text(), "old")

    def test_conditions_and_transactions(self):
        self.assertEqual(self.kv.entry("anna"), (None, 0))
        revision = self.kv.set("anna", "10", if_revision=0)
        self.assertEqual(self.kv.entry("anna"), (b"10", revision))
        self.assertIsNone(self.kv.set("anna", "0", if_absent=True))
        self.assertIsNone(self.kv.set("anna", "0", if_revision=revision - 1, ttl=60))
        self.assertFalse(self.kv.delete("anna", if_revision=revision - 1))

        pay = {"if_value": {"anna": "10"}, "if_absent": "ben", "set": {"anna": "7", "ben": "3"}}
        revision = self.kv.transact(**pay)
        self.assertIsNone(self.kv.transact(**pay))
        self.assertTrue(self.kv.transact(if_revision={"ben": revision}, delete="ben", set={"anna": "10"}, ttl=60))
        self.assertEqual([self.kv.get("anna"), self.kv.get("ben")], [b"10", None])
        self.assertAlmostEqual(self.kv.ttl("anna"), 60, delta=20)

    def test_wrong_arguments(self):
        for error, value, options in [
            (TypeError, 21.5, {}),
            (TypeError, "1", {"ttl": "30s"}),
            (ValueError, "1", {"ttl": 0}),
            (ValueError, "1", {"ttl": float("inf")}),
            (ValueError, "1", {"if_absent": True, "if_revision": 3}),
            (rusty_kv.RejectedError, bytes(70_000), {"ttl": 5}),
        ]:
            self.assertRaises(error, self.kv.set, "wrong", value, **options)
        self.assertIsNone(self.kv.get("wrong"))
        self.assertRaises(rusty_kv.RejectedError, self.kv.get, "")
        for count in (18, 30):
            too_large = {f"wrong/{number}": bytes(60_000) for number in range(count)}
            self.assertRaisesRegex(rusty_kv.RejectedError, "1 MiB", self.kv.transact, set=too_large)

    def test_a_watch_begins_at_its_call(self):
        first = self.kv.set("config/a", "1")
        now, existing = self.kv.watch("config/"), self.kv.watch("config/", existing=True)
        self.assertIsNone(now.poll(0.1))
        self.kv.set("config/large", bytes(70_000))
        self.kv.delete("config/a")
        self.kv.set("config/b", "", ttl=timedelta(seconds=1))

        expected = [("put", "large", bytes(70_000)), ("delete", "a", None), ("put", "b", b""), ("expire", "b", None)]
        for watch, begins in [(now, []), (existing, [("put", "a", b"1")]), (self.kv.watch("config/", after=first), [])]:
            for kind, name, value in begins + expected:
                change = watch.poll(60)
                self.assertEqual((change.type, change.key, change.value), (kind, f"config/{name}", value))

    def test_items_show_one_moment(self):
        keys = [f"moment/{number:03}" for number in range(100)]
        is_over = threading.Event()

        def write():
            while True:
                self.kv.transact(set=dict.fromkeys(keys, random.randbytes(2_000)))
                if is_over.is_set():
                    return

        is_over.set()
        write()
        is_over.clear()
        with ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            pages = [dict(self.kv.items("moment/")) for _ in range(10)]
            is_over.set()
        writer.result()
        for page in pages:
            self.assertEqual((list(page), len(set(page.values()))), (keys, 1))

    def test_a_lock_has_one_holder(self):
        fences = []

        def count(_):
            with self.kv.lock("counter") as lock:
                fences.append(lock.fence)
                self.kv.set("counter", str(int(self.kv.get("counter", 0)) + 1))

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(count, range(24)))
        self.assertEqual((self.kv.get("counter"), fences), (b"24", sorted(set(fences))))

        with self.assertRaises(ZeroDivisionError), self.kv.lock("counter"):
            with self.assertRaisesRegex(rusty_kv.LockHeldError, "python_module"), self.kv.lock("counter", timeout=1):
                pass
            raise ZeroDivisionError
        with self.kv.lock("counter", timeout=0) as lock:
            self.assertFalse(lock.lost)

    def test_a_signal_ends_a_waiting_call(self):
        watch = self.kv.watch("quiet/")
        # The timer's thread can run only while the call has released the GIL.
        threading.Timer(0.3, os.kill, [os.getpid(), signal.SIGINT]).start()
        self.assertRaises(KeyboardInterrupt, watch.poll, 60)
        self.kv.set("quiet/a", "1")
        self.assertEqual(next(watch).key, "quiet/a")

    def test_a_signal_loses_no_change(self):
        watch = self.kv.watch("interrupted/")

        def interrupt(key):
            os.kill(os.getpid(), signal.SIGINT)
            self.kv.set(key, "1")

        for key in (f"interrupted/{number}" for number in range(5)):
            threading.Timer(0.21, interrupt, [key]).start()
            self.assertRaises(KeyboardInterrupt, watch.poll, 60)
            self.assertEqual(watch.poll(60).key, key)

        self.kv.set("interrupted/last", "1")
        with mock.patch("rusty_kv._watch.Change", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, watch.poll, 60)
        self.assertEqual(watch.poll(0).key, "interrupted/last")

    def test_a_file_that_does_not_block_is_refused(self):
        self.kv.set("blocking", bytes(1_000_000))
        ends = os.pipe2(os.O_NONBLOCK)
        with open(ends[0], "rb", buffering=0) as source, open(ends[1], "wb", buffering=0) as target:
            self.assertRaises(BlockingIOError, self.kv.download, "blocking", target)
            self.assertRaises(BlockingIOError, self.kv.upload, "blocking", source)
        self.assertEqual(self.kv.get("blocking"), bytes(1_000_000))

    def test_python_exits_while_a_daemon_thread_uses_a_file(self):
        program = """
import os, threading, time, rusty_kv
class Endless:
    def read(self, size):
        has_begun.set()
        while True:
            time.sleep(0.0001)
has_begun = threading.Event()
kv = rusty_kv.connect(token=os.environ["TOKEN"], timeout=60)
threading.Thread(target=kv.upload, args=("endless", Endless()), daemon=True).start()
has_begun.wait(60)
"""
        subprocess.run([sys.executable, "-c", program], timeout=120, check=True)
        self.assertIsNone(self.kv.get("endless"))

    def test_a_forked_process_needs_its_own_connection(self):
        def child():
            self.assertRaisesRegex(rusty_kv.RejectedError, "fork", self.kv.get, "forked")
            # The token is used up, so this also shows that its login was kept.
            rusty_kv.connect(token=os.environ["TOKEN"], timeout=60).set("forked", "child")

        process = multiprocessing.get_context("fork").Process(target=child)
        process.start()
        process.join(90)
        self.assertEqual((process.exitcode, self.kv.get("forked")), (0, b"child"))

    def test_each_token_has_its_own_rights(self):
        reader = rusty_kv.connect(token=os.environ["READ_TOKEN"], timeout=60)
        self.kv.set("shared/a", "1")
        self.assertEqual(reader.get("shared/a"), b"1")
        self.assertRaises(rusty_kv.RejectedError, reader.set, "shared/a", "2")
        with self.assertRaisesRegex(rusty_kv.RejectedError, "another cluster"):
            rusty_kv.connect(token=os.environ["READ_TOKEN"], cluster="other")
        stranger = rusty_kv.connect()
        self.assertRaisesRegex(rusty_kv.RejectedError, r"no login.*; call connect\(token=", stranger.get, "shared/a")
        self.assertRaisesRegex(rusty_kv.RejectedError, "not the node's port", rusty_kv.connect, os.environ["HTTP"])


class DyingLeaders(unittest.TestCase):
    """Runs until the file `over` appears."""

    def test_each_write_takes_effect_once(self):
        kv = rusty_kv.connect(timeout=60)
        watch = kv.watch("writes/")
        Path("begun").touch()

        def write(thread):
            revisions = []
            while not Path("over").exists():
                size = 100_000 if thread == 0 else 10
                # A second execution would find the condition false.
                revisions.append(kv.set(f"writes/{thread}/{len(revisions)}", bytes(size), if_absent=True))
                self.assertTrue(revisions[-1])
                time.sleep(0.02)
            return revisions

        with ThreadPoolExecutor() as pool:
            revisions = sorted(revision for some in pool.map(write, range(4)) for revision in some)
        self.assertEqual([watch.poll(60).revision for _ in revisions], revisions)
        self.assertIsNone(watch.poll(0.2))


def freeze(pid):
    """Stops a process, and waits for all its threads, which go on answering until the signal is handled."""
    os.kill(pid, signal.SIGSTOP)
    deadline = time.monotonic() + FREEZE_LIMIT_S
    while time.monotonic() < deadline:
        with suppress(FileNotFoundError, ProcessLookupError):  # A thread has just ended.
            if all("T (stopped)" in (thread / "status").read_text() for thread in Path(f"/proc/{pid}/task").iterdir()):
                return
        time.sleep(0.01)
    raise TimeoutError(f"process {pid} has not stopped")


class FrozenNode(unittest.TestCase):
    """Needs a single node, whose process is $NODE_PID."""

    def test_outcomes_and_a_lost_lock(self):
        kv = rusty_kv.connect(timeout=3)
        node = int(os.environ["NODE_PID"])
        self.addCleanup(os.kill, node, signal.SIGCONT)

        with self.assertRaisesRegex(rusty_kv.LockLostError, "before its block ended"), kv.lock("a", ttl=5) as lock:
            kv.set("a", "1")
            freeze(node)
            self.assertRaises(rusty_kv.UnknownOutcomeError, kv.set, "a", "2")
            self.assertRaises(rusty_kv.NotExecutedError, kv.get, "a")
            self.assertRaises(rusty_kv.LockLostError, lock.check)


if __name__ == "__main__":
    unittest.main()

"""Reports a reading, works off a queue, and follows its configuration. Run it on any number of boards."""

import os

import rusty_kv

kv = rusty_kv.connect()
config = kv.watch("config/period", existing=True)
period_s = 10.0

while True:
    # The reading expires if this board dies.
    kv.set(f"sensors/{os.uname().nodename}/load", str(os.getloadavg()[0]), ttl=3 * period_s)

    with kv.lock("jobs") as lock:
        for key, job in kv.items("jobs/"):
            lock.check()
            print(job.decode(), flush=True)
            kv.delete(key)

    if change := config.poll(timeout=period_s):
        period_s = float(change.value or 10)

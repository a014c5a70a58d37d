---
# How many seconds a board's clock may differ from this machine's, and how long to wait for it to synchronize.
board_clock_tolerance_s: 300
board_clock_patience_s: 60

# Everything below is off by default, and is reverted when it is switched off again.

# Do not write to the card whenever a file is read.
board_noatime: false

# Keep the system's journal on the card, where it survives a power cut. False leaves the choice to the system:
# Debian keeps it on the card, Raspberry Pi OS in memory.
board_journal_persistent: false

# Maximum size of the system journal, such as 64M: on the card, or in memory.
board_journal_max: ""

# Compressed memory instead of a swap file on the card.
board_zram: false

# Reboot the board after it has hung for this many seconds; a Raspberry Pi supports at most 15. 0 keeps the
# system's setting, and newer versions of Raspberry Pi OS have it on.
board_watchdog_s: 0

# Let the kernel account for memory by service, which is off by default on a Raspberry Pi. Takes effect at the next boot.
board_memory_cgroup: false

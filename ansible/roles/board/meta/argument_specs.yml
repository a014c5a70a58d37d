---
argument_specs:
  main:
    short_description: Checks that a board can run a node, and optionally tunes it for an SD card
    description:
      - Fails on a cloned card, a 32-bit system, or a wrong clock.
      - Everything else is off by default, and is reverted when it is switched off again.
    options:
      board_clock_tolerance_s:
        description: Seconds that the clock may differ from that of the machine which runs Ansible.
        type: int
        default: 300
      board_clock_patience_s:
        description: Seconds to wait for a wrong clock to synchronize.
        type: int
        default: 60
      board_noatime:
        description: Mount the root file system so that reading a file writes nothing.
        type: bool
        default: false
      board_journal_persistent:
        description:
          - Keep the system's journal on the card, where it survives a power cut.
          - V(false) leaves the choice to the system. Debian keeps it on the card, Raspberry Pi OS in memory.
        type: bool
        default: false
      board_journal_max:
        description:
          - Maximum size of the system journal, such as V(64M). Empty leaves it as it is.
          - The limit applies whether the journal is on the card or in memory.
        type: str
        default: ""
      board_zram:
        description: Swap into compressed memory instead of a file on the card.
        type: bool
        default: false
      board_watchdog_s:
        description:
          - Seconds after which the hardware watchdog reboots a hung board.
          - V(0) keeps the system's setting. Newer versions of Raspberry Pi OS have it on.
        type: int
        default: 0
      board_memory_cgroup:
        description: Let the kernel account for memory by service. Takes effect at the next boot.
        type: bool
        default: false

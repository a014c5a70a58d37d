---
# Tuning only adds files of our own, so reverting it means removing them. A unit has a directory in /run while it is active.
board_files:
  # The last file by name wins, over all directories: Raspberry Pi OS has one with 40, and raspi-config writes one with 80.
  - path: /etc/systemd/journald.conf.d/90-rusty-kv.conf
    wanted: "{{ board_journal_persistent | bool or board_journal_max | string | length > 0 }}"
    text: |
      [Journal]
      {% if board_journal_persistent | bool %}
      Storage=persistent
      {% endif %}
      {% if board_journal_max | string | length > 0 %}
      SystemMaxUse={{ board_journal_max }}
      RuntimeMaxUse={{ board_journal_max }}
      {% endif %}
  # Version 0.1.0 of this collection used this name.
  - path: /etc/systemd/journald.conf.d/60-rusty-kv.conf
    wanted: false
    text: ""
  - path: /etc/systemd/system.conf.d/60-rusty-kv.conf
    wanted: "{{ board_watchdog_s | int > 0 }}"
    text: |
      [Manager]
      RuntimeWatchdogSec={{ board_watchdog_s }}
  - path: /etc/systemd/system/rusty-kv-noatime.service
    wanted: "{{ board_noatime | bool }}"
    text: |
      [Unit]
      Description=Reading a file writes nothing to the card
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      RuntimeDirectory=rusty-kv-noatime
      # With `bind`, only the mount's flags change. An overlay file system refuses to be reconfigured.
      ExecStart=/bin/mount -o remount,bind,noatime /
  - path: /etc/systemd/system/rusty-kv-zram.service
    wanted: "{{ board_zram | bool }}"
    text: |
      [Unit]
      Description=Swap into compressed memory, half as large as the memory at most
      [Service]
      Type=oneshot
      RemainAfterExit=yes
      RuntimeDirectory=rusty-kv-zram
      ExecStart=/bin/sh -ec 'modprobe zram; half=$(awk "/MemTotal/ {print int(\$2 / 2)}" /proc/meminfo); \
        device=$(zramctl --find --size $${half}KiB); mkswap $device; swapon --priority 100 $device'
  # Raspberry Pi OS creates a swap file: version 12 with this service, version 13 as the next file configures. It is gone after a reboot.
  - path: /etc/systemd/system/dphys-swapfile.service.d/60-rusty-kv.conf
    wanted: "{{ board_zram | bool }}"
    text: |
      [Unit]
      ConditionPathExists=!/etc/systemd/system/rusty-kv-zram.service
  - path: /etc/rpi/swap.conf.d/60-rusty-kv.conf
    wanted: "{{ board_zram | bool }}"
    text: |
      [Main]
      Mechanism=none

board_links:
  - path: /etc/systemd/system/multi-user.target.wants/rusty-kv-noatime.service
    wanted: "{{ board_noatime | bool }}"
    to: /etc/systemd/system/rusty-kv-noatime.service
  - path: /etc/systemd/system/multi-user.target.wants/rusty-kv-zram.service
    wanted: "{{ board_zram | bool }}"
    to: /etc/systemd/system/rusty-kv-zram.service

# Preceded by a marker that the kernel ignores, to distinguish our setting from the owner's.
board_memory_words: " rusty_kv.tuned cgroup_enable=memory"
board_cmdline_before: "{{ board_seen.cmdline | replace(board_memory_words, '') }}"
board_cmdline: "{{ board_cmdline_before ~ (board_memory_words if board_memory_cgroup | bool and 'cgroup_enable=memory' not in board_cmdline_before else '') }}"

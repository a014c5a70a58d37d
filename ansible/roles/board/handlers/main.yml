---
# Reverted settings may stay active until the next boot. New ones may wait for it, if the play is interrupted before this.
- name: Apply the settings
  ansible.builtin.shell:
    # The boot configuration must be on the card before a power cut.
    cmd: |
      set -e
      sync
      systemctl daemon-reexec
      # The second one moves a journal from memory to the card, which journald does not do by itself.
      systemctl try-restart systemd-journald systemd-journal-flush
  changed_when: true

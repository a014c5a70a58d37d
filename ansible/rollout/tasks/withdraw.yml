---
# A version is published once, so a damaged package would otherwise win over every good build.
# Both packages go, to keep them of one build. Sets rollout_damaged, whose output names the damaged one.
- name: Withdraw damaged packages
  ansible.builtin.command:
    argv: "{{ ['sh', '-ec', rollout_script, rollout_repository ~ '/packages'] + rollout_files | map('basename') | list }}"
  vars:
    rollout_script: |
      test -d "$0" || exit 0
      cd "$0"
      for package; do
        if [ -e "$package" ] && ! dpkg-deb --contents "$package" >/dev/null; then
          rm -f "$@"
          echo "$package"
        fi
      done
  register: rollout_damaged
  changed_when: rollout_damaged.stdout | length > 0

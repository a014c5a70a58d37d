---
# Updates apt's lists if one of the packages in repo_needed is missing, because those of a flashed card are outdated.
# Another program's source may be dead, so a failure is left to the installation, which knows what it needs.
- name: Update the package lists if a package is missing
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', repo_script, 'refresh'] + repo_needed }}"
  vars:
    repo_script: |
      installed() { [ "$(dpkg-query --show --showformat '${db:Status-Status}' "$1")" = installed ]; }
      for package in python3-apt "$@"; do
        installed "$package" && continue
        # A freshly flashed board may be updating its own lists, and apt does not wait for that lock.
        for _ in $(seq 60); do
          case $(LC_ALL=C apt-get update 2>&1) in *'Could not get lock'*) sleep 5 ;; *) break ;; esac
        done
        # Ansible would install this itself, but only after an update without errors.
        installed python3-apt || apt-get --option=DPkg::Lock::Timeout=300 install --yes --no-install-recommends python3-apt
        exit 0
      done
  changed_when: false

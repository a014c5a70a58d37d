---
- name: Make sure that there are packages
  ansible.builtin.assert:
    that: repo_files | length > 0
    quiet: true
    fail_msg: >-
      There is no .deb in {{ repo_packages or 'nowhere' }} on this machine. A release directory has them, and `cargo xtask dist` builds them;
      give their directory with -e repo_packages=/ABSOLUTE/PATH

- name: Prepare apt for the repository tools
  ansible.builtin.import_tasks: refresh.yml
  vars:
    repo_needed: "{{ repo_tools }}"

- name: Install the repository tools
  ansible.builtin.apt:
    name: "{{ repo_tools }}"
    install_recommends: false
    lock_timeout: 300

- name: Create the directories for packages and keys
  ansible.builtin.file:
    path: "{{ repo_dir }}/{{ item.name }}"
    state: directory
    owner: root
    group: root
    mode: "{{ item.mode }}"
  loop:
    - {name: public/packages, mode: "0755"}
    - {name: keys, mode: "0700"}
  loop_control:
    label: "{{ item.name }}"

# Older packages are kept, so that boards can be downgraded.
- name: Copy the packages
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: "{{ repo_dir }}/public/packages/"
    force: false
    owner: root
    group: root
    mode: "0644"
  loop: "{{ repo_files }}"
  loop_control:
    label: "{{ item | basename }}"

- name: Compare them with what is published under these versions
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: "{{ repo_dir }}/public/packages/"
    mode: "0644"
  check_mode: true
  diff: false
  register: repo_compared
  loop: "{{ repo_files }}"
  loop_control:
    label: "{{ item | basename }}"

- name: Make sure that a version is published once
  ansible.builtin.assert:
    that: repo_compared is not changed or ansible_check_mode
    quiet: true
    fail_msg: >-
      Other packages are published already as {{ repo_compared.results | selectattr('changed') | map(attribute='item') | map('basename') | join(', ') }}. Boards that have
      this version would never fetch it again: raise `version` in Cargo.toml, and run `cargo xtask dist`.

# The key is made here and never leaves this host: whoever has it can install anything on every board.
- name: Sign the repository
  ansible.builtin.shell:
    cmd: |
      set -e
      trap 'gpgconf --kill all' EXIT
      if [ -z "$(gpg --batch --list-secret-keys)" ]; then
        gpg --batch --passphrase '' --quick-generate-key 'rusty-kv packages' default default never
      fi
      cd public
      gpg --armor --export >rusty-kv.asc
      rm -rf next
      for kind in amd64 arm64; do
        mkdir -p next/stable/main/binary-$kind
        apt-ftparchive --arch $kind packages packages >next/stable/main/binary-$kind/Packages
      done
      if diff -qr next/stable/main dists/stable/main; then
        rm -r next
        exit
      fi
      set -- Origin=rusty-kv Suite=stable Codename=stable Components=main 'Architectures=amd64 arm64'
      for field; do
        set -- "$@" -o "APT::FTPArchive::Release::$field"
        shift
      done
      apt-ftparchive "$@" release next/stable >Release
      gpg --batch --clearsign --output next/stable/InRelease Release
      rm -rf Release dists
      mv next dists
      echo signed
    chdir: "{{ repo_dir }}"
  environment:
    GNUPGHOME: "{{ repo_dir }}/keys"
  register: repo_signed
  changed_when: repo_signed.stdout_lines | last | default('') == 'signed'

- name: Install the service unit
  ansible.builtin.template:
    src: rusty-kv-repo.service.j2
    dest: /etc/systemd/system/rusty-kv-repo.service
    owner: root
    group: root
    mode: "0644"
  register: repo_service
  when: repo_is_served

- name: Serve the repository
  ansible.builtin.systemd_service:
    name: rusty-kv-repo
    state: "{{ 'restarted' if repo_service is changed else 'started' }}"
    enabled: true
    daemon_reload: true
  when: repo_is_served

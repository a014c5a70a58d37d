---
- name: Bring the node to the desired state
  # In check mode, the configuration directory does not exist yet.
  when: node_seen.installed | length > 0 or not ansible_check_mode
  block:
    - name: Finish an installation that was interrupted
      ansible.builtin.command:
        argv: [dpkg, --configure, -a]
      environment: "{{ node_quietly }}"
      changed_when: true
      when: node_seen.half_done

    - name: Install the package
      ansible.builtin.apt:
        name:
          - rusty-kv={{ node_seen.wanted }}
          - rusty-kv-cli={{ node_seen.wanted }}
        allow_downgrade: "{{ node_version not in ['', 'latest'] }}"
        install_recommends: false
        lock_timeout: 300
      environment: "{{ node_quietly }}"
      when: node_seen.wanted != node_seen.installed

    - name: Prepare apt for the recommended packages
      ansible.builtin.include_role:
        name: rusty_kv.cluster.repo
        tasks_from: refresh
      vars:
        repo_needed: [ca-certificates, keepalived]
      when: node_seen.wanted != node_seen.installed

    # Separately, because a board may be unable to reach Debian's servers. The cluster alerts if it needs what is missing.
    - name: Install the recommended packages
      ansible.builtin.apt:
        name: [ca-certificates, keepalived]
        install_recommends: false
        lock_timeout: 300
      environment: "{{ node_quietly }}"
      failed_when: false
      when: node_seen.wanted != node_seen.installed

    - name: Write the configuration
      ansible.builtin.copy:
        content: "{{ node_config_text }}"
        dest: "{{ node_config_file }}"
        owner: root
        group: root
        mode: "0644"
        # Validated together with the other files, because settings may be invalid only in combination.
        validate: >-
          /bin/sh -ec 'all=$(mktemp -d); trap "rm -r $all" EXIT; cp -r /etc/rusty-kv/. $all; cp "$0" $all/conf.d/{{ node_config_file | basename }};
          rusty-kvd --check-config $all/rusty-kv.toml' %s

    - name: Set the shared address
      ansible.builtin.import_tasks: address.yml

    - name: Start the node
      ansible.builtin.systemd_service:
        name: rusty-kv
        state: restarted
        enabled: true
        daemon_reload: true

    - name: Wait until the board is healthy again
      ansible.builtin.include_tasks: settle.yml
      when: not node_seen.blank and not ansible_check_mode
  rescue:
    - name: Stop with this board
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }} could not be changed: {{ node_failure }}.
          {{ 'The remaining boards were not touched. ' if not node_seen.blank }}{{ node_was_started | ternary(node_way_back, 'Its node was not restarted.') }}
          Fix the problem and run the playbook again: it starts with this board.
      vars:
        node_was_started: "{{ ansible_failed_task.name not in ['Finish an installation that was interrupted', 'Install the package', 'Write the configuration',
          'Install keepalived', 'Enable the shared address'] }}"
        node_way_back: >-
          `sudo journalctl -u rusty-kv -n 50` on {{ inventory_hostname }} says more. To go back to the previous version:
          -e node_version={{ node_seen.installed | default('VERSION', true) }}
        node_failure: "{{ ansible_failed_result.stderr | default('', true) or ansible_failed_result.changes | default([]) | join('; ')
          or ansible_failed_result.msg | default('it makes no progress', true) }}"

- name: Report what check mode skips
  ansible.builtin.debug:
    msg: rusty-kv would be installed, configured and started
  changed_when: true
  when: ansible_check_mode and node_seen.installed | length == 0

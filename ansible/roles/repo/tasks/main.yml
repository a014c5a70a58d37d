---
- name: Set up the apt source
  when: repo_source | length > 0
  block:
    - name: Fetch the key from the host that signs
      ansible.builtin.slurp:
        src: "{{ repo_dir }}/public/rusty-kv.asc"
      delegate_to: "{{ repo_host or inventory_hostname }}"
      run_once: true
      register: repo_fetched_key
      failed_when: false
      when: repo_key | length == 0

    - name: Make sure that there is a key
      ansible.builtin.assert:
        that: repo_key | length > 0 or repo_fetched_key.content is defined
        quiet: true
        fail_msg: >-
          There is no signing key for {{ repo_source }}. Create that repository with the playbook publish, or give its public key as repo_key.
      run_once: true

    - name: Install the key
      ansible.builtin.copy:
        content: "{{ repo_key or (repo_fetched_key.content | b64decode) }}"
        dest: /etc/apt/keyrings/rusty-kv.asc
        owner: root
        group: root
        mode: "0644"

    - name: Add the source
      ansible.builtin.template:
        src: rusty-kv.sources.j2
        dest: /etc/apt/sources.list.d/rusty-kv.sources
        owner: root
        group: root
        mode: "0644"

    # Only this source: the others are irrelevant here, and a board may be slow.
    - name: Update its package lists
      ansible.builtin.command:
        argv:
          - apt-get
          - update
          - --option=Dir::Etc::sourcelist=/etc/apt/sources.list.d/rusty-kv.sources
          - --option=Dir::Etc::sourceparts=-
          - --option=APT::Get::List-Cleanup=0
          - --error-on=any
        # Check mode, too, has to know which versions there are, as soon as there is a source to ask.
        removes: /etc/apt/sources.list.d/rusty-kv.sources
      check_mode: false
      register: repo_update
      # A freshly flashed board may be updating its own lists, and apt does not wait for that lock.
      until: repo_update.rc == 0
      retries: 6
      delay: 5
      changed_when: false

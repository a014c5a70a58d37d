---
repo_host: "{{ groups['rusty_kv_repository'] | default([]) | first | default('') }}"
repo_source: "{{ repo_url if repo_url or not repo_host else 'http://' ~ (hostvars[repo_host].ansible_host | default(repo_host)) ~ ':' ~ repo_port }}"
repo_dir: /var/lib/rusty-kv-repo
repo_files: "{{ query('ansible.builtin.fileglob', repo_packages ~ '/*.deb') if repo_packages else [] }}"
# A board that reads only its own repository needs no web server.
repo_is_served: "{{ repo_url != 'file://' ~ repo_dir ~ '/public' }}"
repo_tools: [apt-utils, gpg, gpg-agent, python3]

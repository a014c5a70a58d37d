---
# The unit keeps running whatever is wrong, so its start proves nothing.
- name: Make sure that a board holds the shared address
  when: node_shared_address | length > 0 and not ansible_check_mode
  block:
    - name: Wait until a board holds the shared address
      ansible.builtin.command:
        argv: [rusty-kv, --output, json, status]
      register: node_address_status
      until: (node_address_status.stdout | default('{}', true) | from_json).shared.holders | default([]) | length > 0
      retries: 20
      delay: 3
      changed_when: false
  rescue:
    - name: Ask the unit of the shared address for the reason
      ansible.builtin.systemd_service:
        name: rusty-kv-address
      register: node_address_service

    - name: Stop without the shared address
      ansible.builtin.fail:
        msg: >-
          No board has taken {{ node_shared_address }}, so cameras cannot reach the cluster there.
          {{ inventory_hostname }} says: {{ node_address_service.status.StatusText | default('nothing', true) }}.
          `sudo journalctl -u rusty-kv-address -n 50` on it says more. Fix the problem and run the playbook again.

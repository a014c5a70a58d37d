---
capture_dir: /etc/rusty-kv/capture
# The first line of the files that this role may remove.
capture_header: "# Written by the Ansible role rusty_kv.cluster.capture"

# Of the camera capture_name.
capture_camera: "{{ capture_cameras[capture_name] }}"
capture_prefix: "{{ capture_camera.prefix | default('cams/' ~ capture_name) | regex_replace('/+$', '') }}/"
capture_hash: "{{ [capture_cluster_name, capture_camera] | to_json(sort_keys=true) | hash('sha256') }}"
capture_home: /var/lib/rusty-kv-capture-{{ capture_name }}

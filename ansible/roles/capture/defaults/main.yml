---
# The cluster to store the pictures in.
capture_cluster_name: rusty-kv

# The cameras that this machine fetches, by name. Each has `every` and `command`, and may have `prefix` and `options`:
#   garden: {every: 1m, command: rpicam-still --nopreview --output -}
capture_cameras: {}

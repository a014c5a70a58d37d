---
argument_specs:
  main:
    short_description: A service for each camera that runs C(rusty-kv capture), with a login that is limited to the camera's prefix
    options:
      capture_cluster_name:
        description: The cluster to store the pictures in.
        type: str
        default: rusty-kv
      capture_cameras:
        description:
          - The cameras that this machine fetches, by name. A camera that is removed from here is stopped, and its spool stays.
          - Each has C(every), such as V(1m), and C(command), a line for a shell that writes one picture to stdout.
          - C(prefix) defaults to V(cams/NAME/). C(options) has further options of C(rusty-kv capture), such as V(--spool-max 200MB).
        type: dict
        default: {}

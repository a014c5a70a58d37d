---
argument_specs:
  main:
    short_description: The apt source of the packages, and the key that signs them
    options: &options
      repo_url:
        description: Where the packages are. Empty means the host of the group C(rusty_kv_repository), if there is one; else apt is left as it is.
        type: str
        default: ""
      repo_key:
        description: Public key that signs them, armored. If empty, it is fetched over SSH from the host of the group C(rusty_kv_repository).
        type: str
        default: ""
      repo_packages:
        description: For publishing, the directory of this machine that holds the packages.
        type: str
        default: ""
      repo_port:
        description: Port at which they are served.
        type: int
        default: 8000
  publish:
    short_description: Makes a signed repository out of packages and serves it to the boards
    options: *options

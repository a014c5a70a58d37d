---
namespace: rusty_kv
name: cluster
version: 0.11.0
readme: README.md
authors:
  - The rusty-kv authors
description: Sets up a rusty-kv cluster on freshly flashed boards, and reconfigures and upgrades it safely.
license:
  - MIT
tags:
  - database
  - storage
  - raspberrypi
  - linux
repository: https://github.com/rusty-kv/rusty-kv
documentation: https://github.com/rusty-kv/rusty-kv/blob/main/ansible/README.md
homepage: https://github.com/rusty-kv/rusty-kv
issues: https://github.com/rusty-kv/rusty-kv/issues
build_ignore:
  - .ansible
  # These run only from a clone.
  - collections
  - filter_plugins
  - rollout
  - rollout.yml
  - tests
  - "*.tar.gz"

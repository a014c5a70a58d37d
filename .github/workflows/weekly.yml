# Every stage, the newest Rust, the Dockerfile, the check of dependencies, and new seeds for the stage `robustness`
# and the simulator.
name: Weekly

on:
  schedule:
    - cron: "23 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  stage:
    strategy:
      fail-fast: false
      matrix:
        stage: [unit, lint, sim, cluster, keys, python, http, pictures, alerts, power, lan, package, board, container, ansible, install, arm64, emulated]
    uses: ./.github/workflows/xtask.yml
    with:
      # The stage `ansible` tests the upgrade from the previous release, and fails without its programs.
      build-released: ${{ matrix.stage == 'ansible' }}
      xtask: test ${{ matrix.stage }} --no-skips --deadline 5h

  robustness:
    uses: ./.github/workflows/xtask.yml
    with:
      xtask: test robustness --no-skips --deadline 5h
      # Each run has its own twelve seeds.
      robustness-seeds: ${{ github.run_number }}00-${{ github.run_number }}11
      robustness-seconds: "600"

  released:
    uses: ./.github/workflows/xtask.yml
    with:
      build-released: true
      xtask: test released --no-skips --deadline 2h

  # The other jobs use the oldest supported Rust, but the README allows every later one.
  newest-rust:
    uses: ./.github/workflows/xtask.yml
    with:
      newest-rust: true
      xtask: test unit lint stories --no-skips --deadline 5h

  dockerfile:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: docker build --output dist .
      - run: ls dist/rusty-kv_*_arm64.deb dist/rusty-kv-cli_*_arm64.deb

  deny:
    uses: ./.github/workflows/xtask.yml
    with:
      xtask: deny

  soak:
    uses: ./.github/workflows/xtask.yml
    with:
      # Each run has its own range of seeds.
      xtask: soak --minutes 120 --seed ${{ github.run_number }}000000000

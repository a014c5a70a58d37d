# Runs one command of xtask for the other workflows, as root on Debian 12. On the runner's own Ubuntu, the tests that
# need root or Debian's packages would be skipped.
name: xtask

on:
  workflow_call:
    inputs:
      xtask:
        description: The arguments, separated by spaces
        type: string
        required: true
      artifact:
        description: An artifact of this run, to download to target/candidate first
        type: string
        default: ""
      build-released:
        description: Build the programs of the latest release first
        type: boolean
        default: false
      newest-rust:
        description: Use the newest stable Rust instead of the image's, and no cache
        type: boolean
        default: false
      emulated-parts:
        description: The parts of the stage emulated, instead of all
        type: string
        default: ""
      robustness-seeds:
        description: The seeds of the stage robustness, instead of its short run
        type: string
        default: ""
      robustness-seconds:
        description: How long the faults of each of these seeds go on
        type: string
        default: ""
      save-cache:
        description: Keep the compiled dependencies for later runs
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    # GitHub's limit is six hours.
    timeout-minutes: 330
    container:
      image: rust:1.100.1-bookworm
      # --privileged     mounts, network namespaces, and a container engine inside
      # --init           reaps the processes that tests kill
      # --cgroupns=host  lets that engine create control groups
      # /dev             shows loop devices that are created later
      # /tmp             puts the tests' data on ext4; the engine's images are in target/, which is ext4 too
      options: >-
        --privileged --init --cgroupns=host --volume /dev:/dev --volume /tmp
        --volume /usr/local/lib/android:/unused/android --volume /usr/share/dotnet:/unused/dotnet
    env:
      # Incremental data would only make the cache larger.
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The stage `install` lets cargo clone this checkout, and the latest release is built from its history.
          fetch-depth: 0
      - if: inputs.newest-rust
        run: rustup toolchain install stable --profile minimal --no-self-update && rustup default stable
      - run: .github/prepare-container
      # xtask fetches actionlint, cargo-deny, docker-compose and ntfy from conda-forge with it.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
          post-cleanup: none
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - id: cache
        # What an older cargo has left in target/ could hide that a newer one puts its files elsewhere.
        if: ${{ !inputs.newest-rust }}
        uses: actions/cache/restore@v5
        with:
          # This file names the compiler. Cargo does not notice changes to the C++ wrapper.
          key: cargo-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'crates/dev/xtask/compiler/*', '.github/workflows/xtask.yml') }}
          path: |
            /usr/local/cargo/registry
            target/debug
            target/release
            target/rocksdb
      - if: inputs.artifact != ''
        uses: actions/download-artifact@v8
        with:
          name: ${{ inputs.artifact }}
          path: target/candidate
      - if: inputs.build-released
        run: cargo xtask build-released
      - name: Run xtask
        shell: bash
        env:
          ARGUMENTS: ${{ inputs.xtask }}
          RUSTY_KV_EMULATED_PARTS: ${{ inputs.emulated-parts }}
          RUSTY_KV_ROBUSTNESS_SEEDS: ${{ inputs.robustness-seeds }}
          RUSTY_KV_ROBUSTNESS_SECONDS: ${{ inputs.robustness-seconds }}
        run: |
          read -ra arguments <<<"$ARGUMENTS"
          cargo xtask "${arguments[@]}"
      - if: inputs.save-cache && steps.cache.outputs.cache-hit != 'true'
        uses: actions/cache/save@v5
        with:
          key: ${{ steps.cache.outputs.cache-primary-key }}
          path: |
            /usr/local/cargo/registry
            target/debug
            target/release
            target/rocksdb

# Keeps the Debian packages of each push to main as artifacts. It needs no secret and no setting, so forks can run it.
name: Packages

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  packages:
    strategy:
      fail-fast: false
      matrix:
        arch: [arm64, amd64]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # The Dockerfile links with Debian 12's libraries. Programs built on the runner's Ubuntu would need newer ones.
      - run: docker build --build-arg ARCH=${{ matrix.arch }} --output dist .
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ matrix.arch }}
          path: dist/*_${{ matrix.arch }}.deb
          if-no-files-found: error
          retention-days: 90

# The linters and the default stages, for each push and pull request.
name: Test

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    uses: ./.github/workflows/xtask.yml
    with:
      xtask: test unit lint sim stories robustness --no-skips --deadline 2h
      # Every run can read the default branch's cache. Those of other branches would only evict it.
      save-cache: ${{ github.ref_name == github.event.repository.default_branch }}

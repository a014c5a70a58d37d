# Builds, tests and publishes the version that a tag names. docs/internals/releasing.md has the settings that it needs.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

# One release at a time, so that each knows whether it is the newest.
concurrency: release

jobs:
  # The stages that test the source. The job `stage` runs those that test the release's files.
  test:
    strategy:
      fail-fast: false
      matrix:
        stage: [unit, lint, sim, robustness, cluster, keys, python, http, pictures, alerts, power, lan]
    uses: ./.github/workflows/xtask.yml
    with:
      xtask: test ${{ matrix.stage }} --no-skips --deadline 5h

  released:
    uses: ./.github/workflows/xtask.yml
    with:
      build-released: true
      xtask: test released --no-skips --deadline 2h

  deny:
    uses: ./.github/workflows/xtask.yml
    with:
      xtask: deny

  # The only job that gets the signing key. So it restores no cache, and runs only GitHub's own actions.
  build:
    needs: [test, released, deny]
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    # xtask.yml explains these options.
    container:
      image: rust:1.100.1-bookworm
      options: >-
        --privileged --init --cgroupns=host --volume /dev:/dev --volume /tmp
        --volume /usr/local/lib/android:/unused/android --volume /usr/share/dotnet:/unused/dotnet
    env:
      APT_URL: ${{ vars.APT_URL || format('https://{0}.github.io/{1}', github.repository_owner, github.event.repository.name) }}
      KEYS: /run/signing-key
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - run: .github/prepare-container
      - name: Import the signing key
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
        run: |
          : "${SIGNING_KEY:?this secret is missing in the environment release; see docs/internals/releasing.md}"
          mkdir --mode 700 "$KEYS"
          printenv SIGNING_KEY | gpg --homedir "$KEYS" --batch --import
      - run: cargo xtask release --tag "$GITHUB_REF_NAME" --url "$APT_URL" --keys "$KEYS" --out target/candidate
      - name: Remove the signing key
        if: always()
        run: rm -rf "$KEYS"
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: target/candidate
          if-no-files-found: error
          retention-days: 30

  stage:
    needs: build
    strategy:
      fail-fast: false
      matrix:
        stage: [package, board, container, ansible, install, arm64, emulated]
    uses: ./.github/workflows/xtask.yml
    with:
      artifact: release
      # The stage `ansible` tests the upgrade from the previous release, and fails without its programs.
      build-released: ${{ matrix.stage == 'ansible' }}
      # The other parts run weekly: on a slow runner, their time limits could stop a good release.
      emulated-parts: cluster
      xtask: test ${{ matrix.stage }} --from target/candidate --no-skips --deadline 5h

  # Fails if the release exists, so a second build of a version replaces nothing that is published.
  files:
    needs: stage
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    outputs:
      newest: ${{ steps.compare.outputs.newest }}
    defaults:
      run:
        shell: bash
    env:
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: candidate
      - name: Compare with the published versions
        id: compare
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          published=$(gh release list --exclude-drafts --exclude-pre-releases --limit 1000 --json tagName --jq '.[].tagName')
          highest=$(printf '%s\n' "$published" "$GITHUB_REF_NAME" | grep '^v[0-9]' | sort --version-sort | tail -n 1)
          if [ "$highest" = "$GITHUB_REF_NAME" ]; then newest=true; else newest=false; fi
          echo "newest=$newest" >>"$GITHUB_OUTPUT"
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          NEWEST: ${{ steps.compare.outputs.newest }}
        run: |
          mapfile -t files < <(find candidate -maxdepth 1 -type f | sort)
          gh release create "$GITHUB_REF_NAME" --verify-tag --latest="$NEWEST" \
            --title "rusty-kv ${GITHUB_REF_NAME#v}" --notes-file candidate/NOTES.md "${files[@]}"

  # A deployment replaces the whole site, so a fix for an older version must not deploy.
  apt:
    needs: files
    if: needs.files.outputs.newest == 'true'
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: candidate
      - uses: actions/upload-pages-artifact@v5
        with:
          # A name for each attempt, because the deployment refuses two artifacts of one name.
          name: pages-${{ github.run_attempt }}
          path: candidate/apt
      - id: deploy
        uses: actions/deploy-pages@v5
        with:
          artifact_name: pages-${{ github.run_attempt }}

  images:
    needs: files
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    env:
      REGISTRY: ${{ vars.REGISTRY || 'ghcr.io' }}
      IMAGE_NAME: ${{ vars.IMAGE_NAME || github.repository }}
      NEWEST: ${{ needs.files.outputs.newest }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: release
          path: target/candidate
      - name: Log in
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          # No other registry gets GitHub's token.
          PASSWORD: ${{ env.REGISTRY == 'ghcr.io' && github.token || secrets.REGISTRY_PASSWORD }}
        run: printenv PASSWORD | docker login "$REGISTRY" --username "$REGISTRY_USER" --password-stdin
      - run: cargo xtask push-images --from target/candidate --to "$REGISTRY/$IMAGE_NAME" --latest "$NEWEST"

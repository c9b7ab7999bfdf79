name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: Lint and test
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      # A job-level `container` would be shorter, but could not reach the runner's disk for this step.
      - name: Free disk space
        run: |
          sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /usr/share/swift
          df --human-readable .

      # The runner has conda, and the container does not.
      - name: Install mdBook
        run: PATH="$PATH:$CONDA/bin" FACTEUR_TOOLS="$PWD/target/tools" bash .ci/install --mdbook

      # The tests need Debian 12, whose packages .ci/packages names, and root. They create namespaces, mount loop
      # devices and start containers, so they also need the runner's /dev and cgroups. Their data in /tmp belongs on a
      # real file system instead of the container's overlay, and --init reaps the processes that they orphan.
      - name: Run .ci/run
        run: |
          docker run --rm --init --privileged --cgroupns=host \
            --ulimit nofile=65536:65536 --sysctl net.ipv6.conf.all.disable_ipv6=0 \
            --volume /dev:/dev --volume /tmp --volume "$GITHUB_WORKSPACE:/src" --workdir /src \
            --env FACTEUR_TOOLS=/src/target/tools \
            rust:bookworm bash -euc '
              chmod 1777 /tmp
              git config --system --add safe.directory /src
              apt-get -qq update
              apt-get -qq install --yes --no-install-recommends python3-venv
              rustup toolchain install
              bash .ci/run
            '

  # A new advisory is unrelated to the change under test, so it fails no push or pull request.
  advisories:
    name: Security advisories
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    env:
      FACTEUR_TOOLS: ${{ github.workspace }}/target/tools
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      - name: Install the pinned toolchain and tools
        run: |
          rustup toolchain install
          bash .ci/install --tools

      - name: Check the dependencies
        run: '"$FACTEUR_TOOLS/bin/cargo-deny" --locked check advisories'

name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: "17 4 * * 1" # weekly, to catch new security advisories
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

# The same build settings as .ci/run.
env:
  CARGO_INCREMENTAL: "0"
  CARGO_PROFILE_DEV_DEBUG: "false"
  CARGO_PROFILE_TEST_DEBUG: "false"
  CARGO_PROFILE_DEV_STRIP: symbols
  CFLAGS: "-O0 -g0"

# The Rust version is pinned because Clippy's lints and the compiler messages that the UI tests
# compare change between releases.
jobs:
  lint:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: rustup component add clippy rustfmt
      - run: scripts/lint

  test:
    runs-on: ubuntu-24.04
    # scripts/services installs and starts the servers, which needs root on Debian 12.
    container:
      image: rust:1.100-bookworm
      # --init reaps the servers that tests kill. MySQL keeps its data in /dev/shm if 4 GB are free.
      options: --init --shm-size=6g
    timeout-minutes: 150
    env:
      MALLOC_CONF: thp:always,metadata_thp:always # as in .ci/run; only Linux supports it
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-nextest
      - run: scripts/in-memory scripts/test
      - run: scripts/in-memory scripts/matrix repeats
      - run: scripts/soak applications --no-loco

  # Entities register through a linker section that differs on each platform. The quickstart's tests
  # run the example and check the registration. The `test` job covers Linux.
  quickstart:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-15, windows-2025]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    env:
      CFLAGS: "" # MSVC does not understand the workflow's flags
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal --no-self-update
      - run: rustup default 1.100
      - uses: Swatinem/rust-cache@v2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: cargo test --locked -p quickstart

  features:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: scripts/features
      - run: cargo test --locked

  deny:
    runs-on: ubuntu-24.04
    container: rust:1.100-bookworm
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-deny
      - run: scripts/deny

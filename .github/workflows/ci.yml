# The same commands as on a laptop: `.ci/run` and `tests/run --all`.
name: ci
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-go@v6
        with:
          go-version-file: clients/go/go.mod
          cache: false
      - run: .ci/run
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: nextest
          path: target/nextest/*/junit.xml

  all-tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-go@v6
        with:
          go-version-file: clients/go/go.mod
          cache: false
      - name: Install the nats CLI
        run: |
          go install github.com/nats-io/natscli/nats@v0.5.0
          echo "$(go env GOPATH)/bin" >>"$GITHUB_PATH"
      # Power failures and full disks need root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" tests/run --all
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: nextest-all
          path: target/nextest/*/junit.xml

  versions:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        server: ["2.10.26", "2.12.8", "2.15.1"]
        runtime: [process, container]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: cargo run --locked -- drill run --server-version ${{ matrix.server }} --runtime ${{ matrix.runtime }} --junit junit.xml
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: runs-${{ matrix.server }}-${{ matrix.runtime }}
          path: lifeboat-runs

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - run: cargo check --locked
      # The quick tests of the clients. Others look for leftover processes in /proc, or need what only Linux has.
      - run: tests/run drills::clients::python drills::lab_clients

  dependencies:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-deny@0.22.3
      - run: cargo deny check

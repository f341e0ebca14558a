# GitHub workflow that runs your drills. Copy it to .github/workflows/, and replace OWNER with the owner of the Lifeboat
# repository, and `drills/` with the directory of your scenario files.
name: recovery
on:
  pull_request:
  schedule:
    - cron: "17 4 * * 1"
jobs:
  drills:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        # The version in production, and the next one.
        server: ["2.14.6", "2.15.1"]
    steps:
      - uses: actions/checkout@v5
      - uses: OWNER/lifeboat/run@v0.3.0
        with:
          command: drill run drills/*.toml --server-version ${{ matrix.server }}

# Runs the drills on GitHub. Move it to .github/workflows/, and replace OWNER with the owner of the Lifeboat repository.
name: recovery
on:
  pull_request:
  schedule:
    - cron: "17 4 * * 1"
jobs:
  drills:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: OWNER/lifeboat/run@v0.3.0
        with:
          command: {command}

# The catalog, the long property tests and the fuzz targets, spread over many jobs. `.ci/long` has all commands. Other
# repositories can call this workflow for their own server: see docs/reference/github.md.
name: long
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:
    inputs:
      lifeboat-repository:
        description: The repository of this workflow, such as OWNER/lifeboat
        type: string
        required: true
      lifeboat-ref:
        description: Its tag or commit, as in `uses`
        type: string
        required: true
      server-versions:
        description: Released versions of nats-server, separated by commas
        type: string
        required: true
      server-artifact:
        description: An artifact of the same run with a Linux binary named nats-server, whose version is tested too
        type: string
      drills:
        description: Built-in drills, groups, or scenario files of the calling repository; by default all built-in drills
        type: string
      allow-skipped:
        description: Patterns of the drills that may be skipped; by default r3-out-of-memory, which needs containers
        type: string
      repeat:
        description: Number of runs of each drill and version; by default as in `drill matrix`
        type: number
      partitions:
        description: Number of jobs for the drills
        type: number
        default: 12
      suites:
        description: Any of catalog, contract, properties, fuzz, macos and wheel
        type: string
        default: catalog contract

permissions:
  contents: read

# Empty values select the defaults of `.ci/long`.
env:
  SUITES: ${{ inputs.suites }}
  SERVER_VERSIONS: ${{ inputs.server-versions }}
  SERVER_BUILD: ${{ inputs.server-artifact && '.server/nats-server' || '' }}
  DRILLS: ${{ inputs.drills }}
  ALLOW_SKIPPED: ${{ inputs.allow-skipped }}
  REPEAT: ${{ inputs.repeat || '' }}
  PARTITIONS: ${{ inputs.partitions }}
  SEED: ${{ github.run_id }}
  LIFEBOAT: .programs/lifeboat

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    outputs:
      jobs: ${{ steps.plan.outputs.jobs }}
      commit: ${{ steps.source.outputs.commit }}
    steps:
      - id: source
        uses: actions/checkout@v5
        with:
          repository: ${{ inputs.lifeboat-repository || github.repository }}
          ref: ${{ inputs.lifeboat-ref || github.sha }}
          path: .lifeboat
          persist-credentials: false
      - if: inputs.server-artifact
        uses: actions/download-artifact@v7
        with:
          name: ${{ inputs.server-artifact }}
          path: .server
      - id: plan
        run: |
          # Artifacts do not keep the modes of files.
          [ -z "$SERVER_BUILD" ] || chmod +x "$SERVER_BUILD"
          jobs=$(.lifeboat/.ci/long jobs)
          echo "jobs=$(jq --compact-output --raw-input --null-input '[inputs]' <<<"$jobs")" >>"$GITHUB_OUTPUT"
      - run: cargo build --release --locked --bin lifeboat
        working-directory: .lifeboat
      - uses: actions/upload-artifact@v7
        with:
          name: long-program
          path: .lifeboat/target/release/lifeboat
          include-hidden-files: true
          if-no-files-found: error
          overwrite: true

  run:
    name: ${{ matrix.job }}
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.plan.outputs.jobs) }}
    steps:
      # For the scenario files of a caller.
      - if: inputs.drills
        uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/checkout@v5
        with:
          repository: ${{ inputs.lifeboat-repository || github.repository }}
          ref: ${{ needs.plan.outputs.commit }}
          path: .lifeboat
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: long-program
          path: .programs
      - if: inputs.server-artifact
        uses: actions/download-artifact@v7
        with:
          name: ${{ inputs.server-artifact }}
          path: .server
      - if: startsWith(matrix.job, 'fuzz-')
        uses: taiki-e/install-action@v2
        with:
          tool: cargo-fuzz@0.13.2
      - if: ${{ !startsWith(matrix.job, 'catalog-') }}
        uses: mamba-org/setup-micromamba@v2
      # This step ends before the job, so that its results so far are uploaded.
      - timeout-minutes: 165
        env:
          JOB: ${{ matrix.job }}
        run: |
          chmod +x "$LIFEBOAT" ${SERVER_BUILD:+"$SERVER_BUILD"}
          case $JOB in
          # Only root can mount the disks for power and disk failures.
          catalog-*) sudo --preserve-env env "PATH=$PATH" .lifeboat/.ci/long run "$JOB" ;;
          *) .lifeboat/.ci/long run "$JOB" ;;
          esac
      # The artifacts of drills are private to their owner.
      - if: always() && startsWith(matrix.job, 'catalog-')
        run: sudo chown -R "$(id -u)" long-results
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: long-job-${{ matrix.job }}
          path: long-results
          overwrite: true

  # This job also runs if others failed or were cancelled: a skipped job would count as a passed check.
  merge:
    needs: [plan, run]
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - if: needs.plan.result != 'success'
        run: echo "::error::no job ran, because the plan failed" && exit 1
      - uses: actions/checkout@v5
        with:
          repository: ${{ inputs.lifeboat-repository || github.repository }}
          ref: ${{ needs.plan.outputs.commit }}
          path: .lifeboat
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: long-program
          path: .programs
      - if: inputs.server-artifact
        uses: actions/download-artifact@v7
        with:
          name: ${{ inputs.server-artifact }}
          path: .server
      - uses: actions/download-artifact@v7
        with:
          pattern: long-job-*
          merge-multiple: true
          path: long-results
      - shell: bash
        run: |
          chmod +x "$LIFEBOAT" ${SERVER_BUILD:+"$SERVER_BUILD"}
          .lifeboat/.ci/long merge | tee -a "$GITHUB_STEP_SUMMARY"
      # A repeated job that is lost leaves the artifact of its earlier attempt.
      - if: needs.run.result != 'success'
        run: echo "::error::not all jobs succeeded" && exit 1
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: long-merged
          path: long-results/merged
          overwrite: true

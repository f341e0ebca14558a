# The GitHub action `lifeboat/run`. Its directory is part of that name.
name: Lifeboat
description: Run recovery drills, or test a backup, and keep the reports
inputs:
  command:
    description: >-
      `drill run` or `restore test` with their arguments, such as: restore test ./nightly --max-age 26h. Quotes, file
      patterns and continued lines work as in a shell; variables are not expanded.
    default: drill run
outputs:
  artifacts:
    description: Directory with the JUnit report junit.xml, and the HTML report and server logs of each run
    value: ${{ steps.run.outputs.artifacts }}
runs:
  using: composite
  steps:
    - shell: sh
      env:
        # GitHub clears its own variable with this value in composite actions.
        ACTION_REPOSITORY: ${{ github.action_repository }}
      run: '"$GITHUB_ACTION_PATH/../.github/action/install.sh"'
    - id: run
      shell: sh
      env:
        COMMAND: ${{ inputs.command }}
      run: '"$GITHUB_ACTION_PATH/../.github/action/run.sh"'
    - if: ${{ !cancelled() && steps.run.outputs.artifacts }}
      uses: actions/upload-artifact@v7
      with:
        name: lifeboat-${{ github.job }}-${{ strategy.job-index }}-${{ steps.run.outputs.number }}
        path: ${{ steps.run.outputs.artifacts }}
        # A repeated job replaces its reports.
        overwrite: true

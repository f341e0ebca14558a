#!/usr/bin/env bash
# Runs the command in COMMAND, adds its result to the summary of the job, and writes its reports to a new directory.
set -euo pipefail

number=1
while [ -e "$RUNNER_TEMP/lifeboat-$number" ]; do
    number=$((number + 1))
done
artifacts=$RUNNER_TEMP/lifeboat-$number
mkdir "$artifacts"
printf '%s\n' "number=$number" "artifacts=$artifacts" >>"$GITHUB_OUTPUT"

# As in a shell, a backslash at the end of a line continues it. For `xargs`, it would make the line break an argument.
continued=$'\\\n'
COMMAND=${COMMAND//"$continued"/}
# Unless the input is a literal block, YAML has replaced the line break by a space.
COMMAND=${COMMAND//' \ '/ }
# Without `eval`, which would run commands in the input.
words=()
while IFS= read -r -d '' word; do
    words+=("$word")
done < <(xargs printf '%s\0' <<<"$COMMAND")
IFS=
# shellcheck disable=SC2206 # File patterns are expanded.
command=(${words[@]})
unset IFS
status=0
lifeboat "${command[@]}" --no-progress --artifacts "$artifacts/runs" \
    --junit "$artifacts/junit.xml" --markdown "$GITHUB_STEP_SUMMARY" || status=$?
# The backup of a live system stays if its test fails. It must not become an artifact, which others can download.
rm -rf "$artifacts"/runs/*/backup
for run in "$artifacts"/runs/*/; do
    [ ! -d "$run" ] || lifeboat report "$run"
done
exit "$status"

#!/bin/sh
# The runbook for a lost cluster: checks the backup, then restores it.
set -eu
lifeboat verify "$1"
lifeboat restore account "$1" --replace-empty --context prod

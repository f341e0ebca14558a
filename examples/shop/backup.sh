#!/bin/sh
# Runs every night: saves the account to a new directory.
set -eu
lifeboat backup account "$1" --context prod

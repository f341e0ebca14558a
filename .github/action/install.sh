#!/bin/sh
# Installs the release that has the version of this source code, and adds it to the PATH of later steps.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -n 1)
# The first two are empty if a workflow of the same repository uses the action.
repository=${ACTION_REPOSITORY:-${GITHUB_ACTION_REPOSITORY:-$GITHUB_REPOSITORY}}
export LIFEBOAT_INSTALL_DIR="$RUNNER_TEMP/lifeboat-bin"
export LIFEBOAT_INSTALL_URL="${LIFEBOAT_INSTALL_URL:-https://github.com/$repository/releases/download/v$version}"
echo "$LIFEBOAT_INSTALL_DIR" >>"$GITHUB_PATH"
PATH=$LIFEBOAT_INSTALL_DIR:$PATH sh "$root/.github/release/install.sh"

#!/bin/sh
# Installs the latest release of Lifeboat, without Rust:
#
#   curl --proto '=https' -sSfL URL-OF-THIS-FILE | sh
#
# LIFEBOAT_INSTALL_DIR   where to install; default: ~/.local/bin
# LIFEBOAT_INSTALL_URL   where the archives are; default: the release that this file belongs to
set -eu

# The release workflow fills in the address.
url=${LIFEBOAT_INSTALL_URL:-@RELEASE_URL@}
directory=${LIFEBOAT_INSTALL_DIR:-$HOME/.local/bin}

fail() {
    echo "error: $1" >&2
    exit 1
}

case $url in
@*) fail "this file does not belong to a release; set LIFEBOAT_INSTALL_URL" ;;
esac
case "$(uname -s) $(uname -m)" in
"Linux x86_64") target=x86_64-unknown-linux-musl ;;
"Linux aarch64") target=aarch64-unknown-linux-musl ;;
"Darwin x86_64") target=x86_64-apple-darwin ;;
"Darwin arm64") target=aarch64-apple-darwin ;;
*) fail "there is no release for $(uname -sm); with Rust, run: cargo install --path . --locked" ;;
esac
# This script changes the working directory.
case $directory in
/*) ;;
*) directory=$PWD/$directory ;;
esac

name=lifeboat-$target
temporary=$(mktemp -d)
trap 'rm -rf "$temporary"' EXIT
cd "$temporary"
for file in "$name.tar.gz" "$name.sha256"; do
    if command -v curl >/dev/null; then
        curl -sSfL --retry 3 -o "$file" "$url/$file"
    else
        wget -q -O "$file" "$url/$file"
    fi || fail "cannot download $url/$file"
done
if command -v sha256sum >/dev/null; then
    sha256sum -c "$name.sha256" >/dev/null
else
    shasum -a 256 -c "$name.sha256" >/dev/null
fi || fail "$name.tar.gz does not have the published SHA-256"

# As root, tar would keep the owner of the archive.
tar xzof "$name.tar.gz" lifeboat
mkdir -p "$directory"
# Replaces an older version in one step, even while it runs.
mv lifeboat "$directory/.lifeboat-new"
mv "$directory/.lifeboat-new" "$directory/lifeboat"
echo "$("$directory/lifeboat" --version): $directory/lifeboat"
case :$PATH: in
*:"$directory":*) ;;
*) echo "Add $directory to your PATH." ;;
esac

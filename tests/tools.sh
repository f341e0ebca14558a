# shellcheck shell=bash
# The versions of the tools that the scripts install, and how they install them. The other scripts source this file.
# It puts target/tools/bin first into the path. tests/python/requirements.txt and .ci/requirements.txt pin the Python packages.

tools=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)/target/tools
PATH=$tools/bin:$PATH
# Otherwise Go downloads the release that a go.mod names.
export GOTOOLCHAIN=local

has() { command -v "$1" >/dev/null; }

fail() {
    echo "error: $1" >&2
    exit 1
}

# Installs a package of conda-forge once, and links some of its programs: `install_conda PACKAGE VERSION PROGRAM...`.
# Each package has its own prefix, so that its dependencies stay out of the path.
install_conda() {
    local prefix=$tools/$1-$2 program
    if [ ! -e "$prefix/.installed" ]; then
        has micromamba || return
        echo "installing $1 $2 from conda-forge" >&2
        rm -rf "$prefix"
        micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$1==$2" || return
        touch "$prefix/.installed"
    fi
    mkdir -p "$tools/bin"
    for program in "${@:3}"; do ln -sf "$prefix/bin/$program" "$tools/bin/$program"; done
    hash -r
}

# The user of a CI runner is not root, but may use sudo. On other machines, the scripts never use sudo.
as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else [ -n "${CI:-}" ] && has sudo && sudo -n "$@"; fi
}

# Installs packages in the versions of the machine's distribution.
install_debian() {
    has apt-get && as_root timeout 300 apt-get update -qq && as_root timeout 300 apt-get install -qq --no-install-recommends "$@"
}

# Compiling takes minutes, so it is the last resort.
install_nextest() {
    local version=0.9.132
    cargo nextest --version >/dev/null 2>&1 ||
        install_conda cargo-nextest "$version" cargo-nextest ||
        cargo install cargo-nextest --version "$version" --locked --root "$tools"
}

is_current_python() { "$1" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; }

install_python() {
    is_current_python python3 || install_conda python 3.15.1 python3 ||
        fail "python3 is not Python 3.15 or later, and it could not be installed; put Python 3.15 or micromamba into the path"
}

# Whether the path has Go 1.MINOR or later.
has_go_minor() { [[ $(go env GOVERSION 2>/dev/null) =~ ^go1\.([0-9]+) ]] && [ "${BASH_REMATCH[1]}" -ge "$1" ]; }

# conda-forge has no Go 1.27 yet, so the tests also accept its newest release.
has_go() { has_go_minor 26; }
install_go() { has_go_minor 27 || install_conda go-nocgo 1.26.3 go gofmt; }

has_nats_go() { [ -d /usr/share/gocode/src/github.com/nats-io/nats.go ]; }
install_nats_go() { has_nats_go || install_debian golang-github-nats-io-go-nats-dev; }

install_minio() { install_conda minio-server 2025.01.20.14.49.07 minio; }
install_helm() { install_conda kubernetes-helm 4.2.0 helm && install_conda kubernetes-client 1.34.3 kubectl; }
install_mdbook() { has mdbook || install_conda mdbook 0.5.2 mdbook; }
install_shellcheck() { has shellcheck || install_conda shellcheck 0.11.0 shellcheck; }
install_actionlint() { has actionlint || install_conda actionlint 1.7.12 actionlint; }

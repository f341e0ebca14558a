# Publishes a release for every tag such as v0.1.1: binaries without dependencies, their checksums, the installer, wheels, and a
# container image for `docker load`. The release stays a draft until all builds have ended.
# A failed build fails the workflow, but the others are published.
name: release
on:
  push:
    tags: ["v[0-9]+.*"]

permissions:
  contents: write

jobs:
  draft:
    runs-on: ubuntu-24.04
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Create the release with its installer
        run: |
          url="$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
          mkdir release
          sed "s|@RELEASE_URL@|$url|" .github/release/install.sh > release/install.sh
          case $GITHUB_REF_NAME in
          *-*) prerelease=true ;;
          *) prerelease=false ;;
          esac
          gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1 ||
            gh release create "$GITHUB_REF_NAME" --draft --prerelease=$prerelease --notes-file CHANGELOG.md --verify-tag
          gh release upload "$GITHUB_REF_NAME" release/install.sh --clobber

  binaries:
    needs: draft
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-musl, os: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-musl, os: ubuntu-24.04-arm }
          - { target: x86_64-apple-darwin, os: macos-15 }
          - { target: aarch64-apple-darwin, os: macos-15 }
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: sudo apt-get install -y musl-tools
        if: runner.os == 'Linux'
      - uses: taiki-e/upload-rust-binary-action@v1
        with:
          bin: lifeboat
          target: ${{ matrix.target }}
          build-tool: cargo
          features: aws-lc-rs
          checksum: sha256
          token: ${{ github.token }}

  # They become files of the release. Nothing is uploaded to PyPI.
  wheels:
    needs: draft
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.os }}
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - uses: PyO3/maturin-action@v1
        with:
          args: --release --features aws-lc-rs --out dist
          manylinux: auto
      - run: .ci/wheel "$PWD"/dist/*.whl
      - run: gh release upload "$GITHUB_REF_NAME" dist/*.whl --clobber

  image:
    needs: draft
    strategy:
      fail-fast: false
      matrix:
        include:
          - { arch: amd64, os: ubuntu-24.04 }
          - { arch: arm64, os: ubuntu-24.04-arm }
    runs-on: ${{ matrix.os }}
    env:
      GH_TOKEN: ${{ github.token }}
      FILE: lifeboat-image-${{ matrix.arch }}.tgz
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build the image, run a drill in it without privileges, and upload it
        shell: bash
        run: |
          image=lifeboat:${GITHUB_REF_NAME#v}
          docker build -f examples/Containerfile --build-arg LIFEBOAT_BUILD_COMMIT="$GITHUB_SHA" -t "$image" .
          docker run --rm --user 65532 --cap-drop ALL --network none "$image" drill run r3-leader-replaced --offline
          docker save "$image" | gzip > "$FILE"
          sha256sum "$FILE" > "$FILE.sha256"
          gh release upload "$GITHUB_REF_NAME" "$FILE" "$FILE.sha256" --clobber

  publish:
    needs: [draft, binaries, wheels, image]
    if: ${{ !cancelled() && needs.draft.result == 'success' }}
    runs-on: ubuntu-24.04
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - name: Publish the release, unless all builds failed
        run: |
          assets=$(gh release view "$GITHUB_REF_NAME" --json assets --jq '.assets[].name')
          if ! grep -q '\.tar\.gz$' <<<"$assets"; then
            echo "::error::no binary was built; the release stays a draft"
            exit 1
          fi
          gh release edit "$GITHUB_REF_NAME" --draft=false

# A version tag builds the static archives, the wheels and their checksums, and publishes them as a GitHub release.
name: release
on:
  push:
    tags: ["v[0-9]*"]
permissions: {contents: read}
jobs:
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - name: The sources have this version and this repository
        run: |
          grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep -Fx "repository = \"$GITHUB_SERVER_URL/$GITHUB_REPOSITORY\"" Cargo.toml
      - name: Install the toolchain
        run: |
          sudo apt-get update && sudo apt-get install -y musl-tools
          rustup update stable && rustup target add "$(uname -m)-unknown-linux-musl"
          pipx install 'maturin>=1.17,<2'
      - run: scripts/package --static --wheel
      - name: Try the archive, and the action that installs it
        run: |
          mkdir -p "staged/releases/download/$GITHUB_REF_NAME"
          cp target/package/*.tar.gz* "staged/releases/download/$GITHUB_REF_NAME/"
          echo "SHAKEDOWN_REPOSITORY=file://$PWD/staged" >> "$GITHUB_ENV"
      - uses: ./
        with: {suite: suites/smoke.yaml, artifact: "report-${{ matrix.runner }}"}
      - uses: actions/upload-artifact@v6
        with:
          name: release-${{ matrix.runner }}
          path: |
            target/package/*.tar.gz*
            target/package/*.whl*
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions: {contents: write}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with: {pattern: release-*, merge-multiple: true, path: files}
      - env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          awk -v version="${GITHUB_REF_NAME#v}" '/^## / {inside = $2 == version; next} inside' CHANGELOG.md > notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md files/*

# Runs each part of .ci/nightly in a job of its own.
name: nightly
on:
  schedule: [{cron: "23 2 * * *"}]
  workflow_dispatch:
concurrency: nightly
permissions: {contents: read}
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        run: echo "parts=$(.ci/nightly --list | grep -vx heal | jq --raw-input . | jq --compact-output --slurp .)" >> "$GITHUB_OUTPUT"
  part:
    needs: list
    runs-on: ubuntu-24.04
    # The tests expect the stores of Debian 12. They create namespaces, mounts and virtual machines, and need an init that reaps orphans.
    container: {image: "rust:bookworm", options: --privileged --init}
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    env:
      PART: ${{ matrix.part }}
    steps:
      - uses: actions/checkout@v5
        # The check of the API needs the commit of the last release.
        with: {fetch-depth: 0}
      - run: git config --global --add safe.directory '*'
      # `heal` looks for leftovers, so it must run on the same machine as the part.
      - run: .ci/nightly "$PART" heal
      - if: failure()
        uses: actions/upload-artifact@v6
        with: {name: "runs-${{ matrix.part }}", path: runs, retention-days: 7, if-no-files-found: ignore}

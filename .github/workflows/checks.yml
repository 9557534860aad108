# Runs .ci/run for each push to main and each pull request.
name: checks
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
# A newer commit of a pull request replaces the run of the older one.
concurrency:
  group: checks-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true
permissions: {contents: read}
jobs:
  checks:
    runs-on: ubuntu-24.04
    # The tests expect the stores of Debian 12. They create namespaces and mounts, and need an init that reaps orphans.
    container: {image: "rust:bookworm", options: --privileged --init}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        # The check of the API needs the commit of the last release.
        with: {fetch-depth: 0, persist-credentials: false}
      - run: git config --global --add safe.directory '*'
      - run: rustup component add rustfmt clippy
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs
          path: |
            runs
            target/*.log
          retention-days: 7
          if-no-files-found: ignore

name: nightly
on:
  schedule: [{cron: "17 1 * * *"}]
  workflow_dispatch:
concurrency: nightly
permissions: {contents: read, actions: write}     # write: to delete the previous cache entry
env:
  SUITE: suites/nightly.yaml
  NIGHT: 20m
  SHAKEDOWN_GIT: ${{ vars.SHAKEDOWN_GIT }}
jobs:
  part:
    runs-on: ubuntu-24.04
    strategy: {fail-fast: false, matrix: {part: [1, 2]}}
    env: {PART: "${{ matrix.part }}/${{ strategy.job-total }}"}
    steps:
      - uses: actions/checkout@v5
      - name: Allow user namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - &install
        run: command -v shakedown || cargo install --git "$SHAKEDOWN_GIT" --locked shakedown
      - run: shakedown doctor
      - &restore
        id: cache
        uses: actions/cache/restore@v5
        with:
          path: runs
          key: nightly-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: nightly-
      - &recover
        name: Recover corpus and history if the cache is gone
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          for run in $(gh run list --workflow nightly.yml --branch "$GITHUB_REF_NAME" --json databaseId --jq '.[].databaseId'); do
            if compgen -G 'runs/suites/*/history.jsonl'; then break; fi
            gh run download "$run" --name nightly-state --dir runs/suites || true
          done
      - name: Run a part, whose verdict is left to the merge
        run: shakedown suite "$SUITE" --for "$NIGHT" --part "$PART" --export report || test $? -le 3
      - if: always()
        uses: actions/upload-artifact@v6
        with: {name: "part-${{ matrix.part }}", path: report, retention-days: 1, overwrite: true}
  merge:
    needs: part
    if: always()
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
      - *install
      - *restore
      - *recover
      - uses: actions/download-artifact@v7
        with: {pattern: part-*, path: parts}
      - run: shakedown merge parts/*/ --junit junit.xml --export report
      - if: always()
        uses: actions/upload-artifact@v6
        with: {name: report, path: report, overwrite: true}
      - if: always()
        run: |
          shakedown gc --keep-last 3 --also suites --delete
          shakedown gc --max-bytes 1GiB --also suites --also failures --delete
      - if: always()
        uses: actions/upload-artifact@v6
        with: {name: nightly-state, path: runs/suites/*/*.jsonl, overwrite: true}
      - if: always()     # actions/cache by itself would not save after a failure
        uses: actions/cache/save@v5
        with:
          path: runs
          key: nightly-${{ github.run_id }}-${{ github.run_attempt }}
      - if: always()
        name: Delete the previous cache entry of this branch
        env: {GH_TOKEN: "${{ github.token }}", PREVIOUS: "${{ steps.cache.outputs.cache-matched-key }}"}
        run: if [ -n "$PREVIOUS" ]; then gh cache delete "$PREVIOUS" --ref "$GITHUB_REF" || true; fi

system: uncommon
about: a library that uses calls that few stores use
defaults: {rate: 100, clients: 3, prefill: 0B, min_ops: 10}
settings:
  mode:
    default: plain
    one-of: [plain, rewind, xattr, tmpfile, punch, copy, linked, sync-flag, version-at-start, version-at-restart,
             collapse-at-restart, fallback, fallback-and-crash]
    help: the call
  syncs: {default: always, one-of: [always, never], help: whether the store syncs}
library:
  program: [python3, -S, uncommon.py, "{data}", "{set.mode}", "{set.syncs}"]
  operations: [append, list]
server: {startup-timeout: 3s}

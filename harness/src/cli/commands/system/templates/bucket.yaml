# Describes a library that keeps its data in S3. Shakedown serves the bucket, and sets the usual AWS_* variables for it.
#   shakedown system try THIS-FILE
#   shakedown explore --system THIS-FILE
# docs/buckets.md is the guide.

system: mystore
about: what it is, in a few words

# The response of a stalled writer only counts if it arrives within the deadline.
defaults: {rate: 20, clients: 8, prefill: 0B, min_ops: 20, deadline: 15s}

# `fenced` if a new writer excludes the old one, `concurrent` if both may write, and otherwise `one`.
bucket: {writers: concurrent}

library:
  program: [python3, PROGRAM, "{bucket.name}"]
  operations: [append, list]

# Make background work frequent, and pass such settings to the program as {set.NAME}.
# settings:
#   checkpoint.commits: {default: 100, from: 2, means: interval-entries, help: commits between two checkpoints}
# maintenance:
#   compact: {requests: {client: [compact]}}

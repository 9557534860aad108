system: bucket-log
defaults: {rate: 20, clients: 10, prefill: 0B, min_ops: 5, deadline: 30s}
settings:
  mistake: {default: none, one-of: [none, retries-blindly, overwrites], help: bucket_log.py explains them}
bucket: {writers: concurrent}
library:
  program: [python3, -S, bucket_log.py, "{set.mistake}"]
  operations: [append, list]
server: {slow-response-threshold: 2s}

# Build the program with `cargo build` in this directory.
system: redb
about: an embedded B-tree in Rust
defaults: {rate: 100, clients: 5, prefill: 16KiB, min_ops: 100}
library:
  program: [target/debug/redb-store, "{data}/db"]
  operations: [read, write, append, list]
integrity: {client: [check], ok: {json: true}}

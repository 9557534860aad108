  # A step `client: [NAME]` calls the client program. A server is ready once this succeeds.
  ready: {client: [status]}
  # The server's status. Without it, faults cannot target the leader.
  status:
    client: [status]
    is-leader: {json.role: leader}
    reports: {term: json.term}

client:
  program: PROGRAM
  # The operations that the program implements. `append` and `list` matter most, because a list shows every lost write.
  operations: [read, write, cas, append, list]
  # Add this if a request with `"own": true` reads only that server's state. It shows a damaged replica before its leader repairs it.
  # local-reads: [read, list]

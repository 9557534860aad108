system: replica
about: "the store of replica.py: a leader and its followers, with switchable flaws"
port: 8080
settings:
  flaw:
    default: none
    help: what is wrong with one server
    one-of:
      [none, exits, starts-late, stuck, slow, snapshot-loop, skips, forgets-term, claims-to-lead, stops-at-disk-error,
       halts-at-disk-error, refuses-writes]
server:
  start: [python3, -S, replica.py, "{node}", "{addr}", "{first.addr}", "{data}", "{set.flaw}"]
  startup-timeout: 5s
  slow-response-threshold: 1s
  status:
    get: /status/
    is-leader: {json.leads: true}
    reports: {leader: json.leader, term: json.term, applied: json.applied, snapshots-installed: json.snapshots}
operations:
  append: {post: "/lists/{key}", body: {value: "{value|json}"}}
  list: {get: "/lists/{key}", value: json}
own:
  list: {get: "/own/{key}", value: json}

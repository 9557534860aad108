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
  answers-within: 5s
  late-after: 1s
  status:
    get: /status/
    leads: {json.leads: true}
    tells: {leader: json.leader, term: json.term, applied: json.applied, images-received: json.snapshots}
operations:
  append: {post: "/lists/{key}", body: {value: "{value|json}"}}
  list: {get: "/lists/{key}", value: json}
own:
  list: {get: "/own/{key}", value: json}

# RabbitMQ with quorum queues, each of which is a Raft group of its own.
system: rabbitmq
about: a message broker whose quorum queues are replicated by Raft
written-for: "3.10"
package: rabbitmq-server python3
port: 5672
# A starting node waits for the Mnesia tables of the nodes that were running when it stopped.
cluster: {restart: all-nodes}

server:
  paths: [/usr/lib/rabbitmq/bin]
  # rabbitmqctl would leave an epmd process behind.
  version: [ls, /usr/lib/rabbitmq/lib]
  environment:
    HOME: "{data}"
    RABBITMQ_NODENAME: "r{number}@{addr}"
    RABBITMQ_USE_LONGNAME: "true"
    RABBITMQ_DIST_PORT: "2567{number}"
    RABBITMQ_MNESIA_BASE: "{data}"
    RABBITMQ_LOG_BASE: "{data}/log"
    RABBITMQ_CONFIG_FILE: "{dir}/rabbitmq.conf"
    RABBITMQ_ENABLED_PLUGINS_FILE: "{dir}/plugins"
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "-setcookie {run} +sbwt none +sbwtdcpu none +sbwtdio none"
    RABBITMQ_CONF_ENV_FILE: "{dir}/environment.sh"
  files:
    plugins: "[rabbitmq_management]."
    rabbitmq.conf: |
      listeners.tcp.1 = {addr:5672}
      management.tcp.ip = {addr}
      management.tcp.port = 15672
      management_agent.disable_metrics_collector = true
      loopback_users = none
      log.console = true
      log.console.level = warning
      log.file = false
      cluster_formation.peer_discovery_backend = classic_config
      {members}
    # Servers on one network share epmd, the port mapper. It must listen only on their addresses.
    environment.sh: |
      case {addr} in 127.*) export ERL_EPMD_ADDRESS={addresses} ;; esac
  lists:
    members: {each: "cluster_formation.classic_config.nodes.{peer.number} = r{peer.number}@{peer.addr}", join: "\n"}
    addresses: {each: "{peer.addr}"}
    running: {each: '{{"running":true}}'}
  start: [rabbitmq-server]
  startup-timeout: 60s
  ready:
    port: 15672
    get: /api/nodes?columns=running
    headers: {authorization: "Basic Z3Vlc3Q6Z3Vlc3Q="}
    ok: {text: "[{running}]"}
  # Each queue has its own leader. The leader of the first queue is treated as the cluster's leader.
  status:
    - port: 15672
      get: /api/queues?disable_stats=true&columns=leader&sort=name&page=1&page_size=1
      headers: {authorization: "Basic Z3Vlc3Q6Z3Vlc3Q="}
      is-leader: {json.items.0.leader: "r{number}@{addr}"}

client:
  program: [python3, -S, rabbitmq.py]
  operations: [enqueue, dequeue]

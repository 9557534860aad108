# Three Vagrant machines under a load that is light enough for emulated ones. With hardware virtualisation, keep only the first
# three fields. For other hosts, write `env: ssh` and `inventory: hosts.yaml`.
env: vagrant
inventory: .
nodes: 3
rate: 10
clients: 3
min_ops: 50
prefill: 64KiB
deadline: 10s
probe_every: 500ms
status_every: 500ms
fault_time_scale: 2
time: 30s

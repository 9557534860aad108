//! The released names of the crate `testbed`.

paths! {
    use testbed::container::{COMMAND, Container, Mount, STATE, clean_up, own_program, run};
    use testbed::content::from_file;
    use testbed::content::{Content, Hashed, of, sha256};
    use testbed::disk::{Activity, DiskFault, Filesystem, Freeze, ParsePointError, Point, PointAction, TornWrite,
        add_syncs, finish_setup, mount_throttled, set_filesystem};
    use testbed::disk::{Disk, Flip, NO_DISKS, Tear, Trouble, unavailable};
    use testbed::doctor::{Ability, Capability, Choice, Status, Wanted, choose, examine};
    use testbed::environments::{ALL, Description, NO_CLOCKS, NO_SHAPES, Wanted, by_name, names, open};
    use testbed::environments::{EnvironmentKind, NO_TRAFFIC_SHAPING};
    use testbed::files::{at, bytes, make_folder, read, remove_folder, resident, write, write_synced};
    use testbed::files::{create_dir, remove_dir};
    use testbed::loopback::Loopback;
    use testbed::netns::clock::incompatibility;
    use testbed::netns::clock::{unavailable, unfit};
    use testbed::netns::isolate_thread;
    use testbed::netns::{Entered, Netns, clock, enter, is_inside};
    use testbed::process::stat::cpu_time;
    use testbed::process::stat::{Stat, boot, identify, machine, parse, processor_time, read, state};
    use testbed::process::usage::Usage;
    use testbed::process::usage::{cpu_time_and_bytes_read, total_cpu_time};
    use testbed::process::{LaunchContext, log_pipe, state, terminate_foreign};
    use testbed::process::{Place, Spawner, Workplace, await_state, boot, close_files_on_exec, end_foreign, stat, usage,
        within};
    use testbed::remote::RemoteStderr;
    use testbed::remote::disk::{AgentDisk, Order};
    use testbed::remote::disk::{DiskCommand, DiskRequest};
    use testbed::remote::inventory::{Home, HostKeys, Login, parse, parse_ssh_config, read};
    use testbed::remote::protocol::{AgentAnswer, Answer, Ask, Clocks, Facts, HEARTBEAT, LINE_MOST, Links, Peers,
        READ_MOST, Refusal, Reply, Request, SILENCE_MOST, Start, TOOL, VERSION, datagram, token};
    use testbed::remote::protocol::{AgentCommand, AgentResponse, AnyRequest, ErrorResponse, MAX_LINE_BYTES,
        MAX_READ_BYTES, MAX_SILENCE, TOOL_TIMEOUT};
    use testbed::remote::requirements::{Requirements, pattern, set_path};
    use testbed::remote::{ClockOffset, Host, Member, Probes, Remote, Said, Stream, disk, inventory, protocol,
        requirements};
    use testbed::ssh::AGENT_IDLE_TIMEOUT;
    use testbed::ssh::{PATIENCE, Plan, SshRun, heal, open, open_for};
    use testbed::tree::{Tree, at, decompressed, receive, remove, resolve, unpack};
    use testbed::{ClockOffset, Environment, Error, Gap, Link, LinkCounters, LinkQuality, Network, Node, NodeId, Process,
        ProcessState, Program, Result, Signal, container, content, disk, doctor, environments, files, loopback, netns,
        open, process, remote, ssh, tree};
    use testbed::{ConnectionOutage, HeldRequests};
}

methods! {
    testbed::NodeId: as_str, controller, numbered;
    testbed::container::Container: command;
    testbed::disk::Filesystem: ALL, name;
    testbed::disk::Point: before, has_any_path, is_before, operation;
    testbed::doctor::Wanted: description, elsewhere;
    testbed::environments::EnvironmentKind: description, elsewhere, is_remote;
    testbed::loopback::Loopback: new;
    testbed::netns::Netns: new;
    testbed::process::LaunchContext: open;
    testbed::process::Spawner: among_others, end, new, signal, spawn;
    testbed::process::Spawner: kill_all, with_orphan_cleanup;
    testbed::process::Workplace: open;
    testbed::process::usage::Usage: measure;
    testbed::process::usage::Usage: of;
    testbed::remote::Probes: arrival, doubled, open, port, send;
    testbed::remote::Remote: clocks, keep_clients_in, new;
    testbed::remote::disk::AgentDisk: calm, follow, prepare, unmount;
    testbed::remote::disk::AgentDisk: clear_fault, execute, execute_command;
    testbed::remote::inventory::Home: here;
    testbed::remote::inventory::Login: names_keys;
    testbed::remote::protocol::AnyRequest: id;
    testbed::remote::protocol::ErrorResponse: at;
    testbed::remote::protocol::Refusal: at;
    testbed::tree::Tree: add, bytes, of, sha256, stamp;
    testbed::tree::Tree: from_path;
}

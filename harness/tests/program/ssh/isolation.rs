//! Tests that a run keeps to itself on its machines: outsiders cannot reach its servers, and the machines' own services and files
//! are unharmed.

use super::lab::{self, in_lab, lab};
use super::{SHAKEDOWN, output_text, shakedown};
use crate::tools::has;
use nix::sched::{CloneFlags, setns, unshare};
use std::fs::{self, File};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use testbed::remote::inventory::{self, Home};
use testbed::{Environment, Node, ProcessState, Program};
use tokio::runtime::Runtime;

const TIMEOUT: Duration = Duration::from_secs(120);
/// Time after which a packet counts as dropped.
const DROP_TIMEOUT: Duration = Duration::from_millis(500);

/// Accepts TCP connections and echoes datagrams on a port, in both address families.
const LISTENER: &str = "
import socket, sys
address = ('::', int(sys.argv[1]))
udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
udp.bind(address)
tcp = socket.create_server(address, family=socket.AF_INET6, backlog=1000, dualstack_ipv6=True)
while True:
    udp.sendto(*udp.recvfrom(100))
";

#[track_caller]
fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "{what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn connects(address: &str) -> bool {
    TcpStream::connect_timeout(&address.parse().unwrap(), DROP_TIMEOUT).is_ok()
}

fn echoes(address: &str) -> bool {
    let address: SocketAddr = address.parse().unwrap();
    let socket = UdpSocket::bind(if address.is_ipv4() {
        "0.0.0.0:0"
    } else {
        "[::]:0"
    })
    .unwrap();
    socket.set_read_timeout(Some(DROP_TIMEOUT)).unwrap();
    socket.send_to(b"x", address).unwrap();
    socket.recv(&mut [0; 8]).is_ok()
}

/// The network namespace of a machine on the lab's network that takes no part in the run.
struct Outsider(File);

impl Outsider {
    fn new() -> Self {
        let create = || {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            // Process 1 is that of the lab.
            let script = "ip link add eth0 type veth peer name outsider netns 1
                ip address add 10.77.0.99/24 dev eth0; ip address add fd00::99/64 dev eth0 nodad; ip link set eth0 up
                nsenter --target 1 --net ip link set outsider master lab0 up";
            assert!(
                Command::new("sh")
                    .args(["-ec", script])
                    .status()
                    .unwrap()
                    .success()
            );
            Self(File::open("/proc/thread-self/ns/net").unwrap())
        };
        std::thread::spawn(create).join().unwrap()
    }

    fn run(&self, attempt: fn(&str) -> bool, address: &str) -> bool {
        let inside = || {
            setns(&self.0, CloneFlags::CLONE_NEWNET).unwrap();
            attempt(address)
        };
        std::thread::scope(|scope| scope.spawn(inside).join().unwrap())
    }
}

/// Opens an environment on all machines of the lab. The run always has the same name.
fn open(runtime: &Runtime) -> Arc<dyn Environment> {
    let text = fs::read_to_string(lab().join("hosts.yaml")).unwrap();
    let machines =
        inventory::read_machines(&text, "hosts.yaml", &Home::here(), usize::MAX).unwrap();
    let plan = testbed::ssh::SshRun {
        run: "same".into(),
        agent: Path::new(SHAKEDOWN).with_file_name("shakedown-agent"),
        programs: Vec::new(),
        name: "ssh",
        report: Arc::new(|_| {}),
    };
    runtime
        .block_on(testbed::ssh::open(machines, plan, Default::default()))
        .unwrap()
}

fn shell(node: &dyn Node, script: &str) -> Program {
    Program {
        path: "/bin/sh".into(),
        args: vec!["-c".into(), script.into()],
        env: Vec::new(),
        log: node.dir().join("sh.log"),
    }
}

#[test]
fn only_the_nodes_and_the_controller_reach_the_servers() {
    if has(&["python3"]) {
        in_lab(2, "ssh::isolation::outsider");
    }
}

#[test]
#[ignore = "runs inside a lab"]
fn outsider() {
    let (machines, outsider, runtime) =
        (lab::machines(2), Outsider::new(), Runtime::new().unwrap());
    let listener = |port: u16| format!("python3 -c {} {port}", text::shell::quoted(LISTENER));
    let start_service = |port| machines[0].run(&format!("{} > /dev/null 2>&1 &", listener(port)));
    let addresses = |port: u16| [format!("10.77.0.11:{port}"), format!("[fd00::11]:{port}")];
    let assert_open = |port| {
        for address in addresses(port) {
            eventually(&address, || {
                outsider.run(connects, &address) && outsider.run(echoes, &address)
            });
        }
    };
    machines[0].run("ip address add fd00::11/64 dev eth0 nodad");
    start_service(8001);
    assert_open(8001);

    let environment = open(&runtime);
    let node = environment.nodes()[0].as_ref();
    runtime
        .block_on(node.spawn(&shell(node, &listener(7000))))
        .unwrap();
    eventually("the controller reaches the server", || {
        assert!(!outsider.run(connects, "10.77.0.11:7000"));
        connects("10.77.0.11:7000") && echoes("10.77.0.11:7000")
    });
    // The other node, and the machine itself, as for a tunnel.
    for machine in &machines {
        machine.run(
            "python3 -c \"import socket; socket.create_connection(('10.77.0.11', 7000), 60)\"",
        );
    }
    // Once the later service is reachable, the agent has seen the server too.
    start_service(8002);
    assert_open(8002);
    assert_open(8001);
    eventually("ssh stays open", || outsider.run(connects, "10.77.0.11:22"));
    for address in addresses(7000) {
        assert!(
            !outsider.run(connects, &address) && !outsider.run(echoes, &address),
            "{address}"
        );
    }

    runtime.block_on(environment.teardown()).unwrap();
    assert_eq!(machines[0].left(), "");
}

#[test]
fn a_resumed_run_does_not_inherit_the_agent_of_a_killed_controller() {
    in_lab(1, "ssh::isolation::resumed");
}

#[test]
#[ignore = "runs inside a lab"]
fn resumed() {
    let machine = &lab::machines(1)[0];
    let first = Runtime::new().unwrap();
    let environment = open(&first);
    let node = environment.nodes()[0].as_ref();
    first
        .block_on(node.spawn(&shell(node, "exec sleep 987")))
        .unwrap();
    drop((environment, first));

    let second = Runtime::new().unwrap();
    let environment = open(&second);
    assert!(!machine.run("ps -eo args").contains("sleep 987"));
    second.block_on(async {
        let node = environment.nodes()[0].as_ref();
        let program = shell(node, "echo ran");
        let process = node.spawn(&program).await.unwrap();
        node.await_state(&process, ProcessState::Gone, TIMEOUT)
            .await
            .unwrap();
        assert_eq!(node.read(&program.log, None, 100).await.unwrap(), b"ran\n");
        environment.teardown().await.unwrap();
    });
    assert_eq!(machine.left(), "");
}

#[test]
fn other_files_in_the_directory_of_a_host_are_unchanged() {
    in_lab(1, "ssh::isolation::other_files");
}

#[test]
#[ignore = "runs inside a lab"]
fn other_files() {
    let machine = &lab::machines(1)[0];
    let add_files = "cd /var/lib/shakedown; mkdir -p bin runs/mine; for f in bin/tool runs/mine/x runs/y z; do echo $f > $f; done";
    let listing = || {
        machine.run(
            "cd /var/lib/shakedown; find . -type f ! -name shakedown-files.json | sort | xargs cat",
        )
    };
    let expected = "bin/tool\nruns/mine/x\nruns/y\nz\n";
    let heal = || {
        let healed = shakedown(&["heal"]).output().unwrap();
        assert!(healed.status.success(), "{}", output_text(&healed));
    };
    machine.run(&format!("mkdir /var/lib/shakedown; {add_files}"));
    let refused = shakedown(&["test", "--nodes", "1", "--nemesis", "none"])
        .output()
        .unwrap();
    let text = output_text(&refused);
    assert!(
        !refused.status.success() && text.contains("contains `bin`"),
        "{text}"
    );
    heal();
    assert_eq!(listing(), expected);

    // Files that are added while the directory is in use stay as well.
    machine.run("rm -r /var/lib/shakedown");
    let runtime = Runtime::new().unwrap();
    let environment = open(&runtime);
    machine.run(add_files);
    runtime.block_on(environment.teardown()).unwrap();
    eventually("the agent exits", || {
        !machine.run("ps -eo args").contains("shakedown-agent")
    });
    heal();
    assert_eq!(listing(), expected);
}

#[test]
fn a_test_ends_when_all_hosts_have_given_it_up() {
    in_lab(1, "ssh::isolation::abandoned");
}

#[test]
#[ignore = "runs inside a lab"]
fn abandoned() {
    let machine = &lab::machines(1)[0];
    let args = "test --nodes 1 --nemesis none --prefill 0B --time 1h";
    let mut run = shakedown(&Vec::from_iter(args.split(' ')))
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let history = lab().join("runs/latest/history.jsonl");
    eventually("the load starts", || {
        history.metadata().is_ok_and(|file| file.len() > 2_000)
    });
    // This is what a controller finds after the agent's idle timeout.
    machine.run("mv /var/lib/shakedown/runs /var/lib/gone; kill -9 $(ps -eo pid,args | awk '$3 == \"serve\" && /-agent/ {print $1}')");
    eventually("the test ends", || run.try_wait().unwrap().is_some());
    let output = run.wait_with_output().unwrap();
    let text = output_text(&output);
    assert_eq!(output.status.code(), Some(2), "{text}");
    assert!(text.contains("all hosts have given up the run"), "{text}");
}

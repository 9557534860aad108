//! The programs that the conformance tests run on nodes. Each is a subcommand of the test program itself.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::time::Duration;
use testbed::{Node, Process, Program};

/// Returns an echo server on this port of the node.
pub fn echo(node: &dyn Node, port: u16) -> Program {
    program(
        node,
        &["echo", &SocketAddr::new(node.addr(), port).to_string()],
    )
}

/// Returns a program that sends a counter to an echo server over one connection, and logs each response.
pub fn chat(node: &dyn Node, peer: SocketAddr) -> Program {
    program(node, &["chat", &peer.to_string()])
}

/// Returns a program that sends a [`request`] on one new connection after another until it gets a response, and logs
/// each outcome.
pub fn retry(node: &dyn Node, peer: SocketAddr, bytes: usize) -> Program {
    program(node, &["retry", &peer.to_string(), &bytes.to_string()])
}

/// Returns the request of one attempt, whose first byte is the attempt's number.
pub fn request(attempt: u8, bytes: usize) -> Vec<u8> {
    // The period is prime, so that a misplaced segment changes the content.
    let period: Vec<u8> = (0..251).map(|index| attempt.wrapping_add(index)).collect();
    let mut request = period.repeat(bytes.div_ceil(period.len()));
    request.truncate(bytes);
    request
}

/// Returns a program that prints the hostname and `/etc/hosts` to `name.log`.
pub fn name(node: &dyn Node) -> Program {
    program(node, &["name", "0.0.0.0:0"])
}

/// Installs a program on the node and starts it.
pub async fn start(node: &dyn Node, mut program: Program) -> testbed::Result<Process> {
    program.path = node.install(&program.path).await?;
    node.spawn(&program).await
}

fn program(node: &dyn Node, args: &[&str]) -> Program {
    let own = std::env::current_exe().expect("a running program has a path");
    Program {
        path: own,
        args: std::iter::once("part")
            .chain(args.iter().copied())
            // The directory makes the command line unique to this run.
            .chain([node.dir().to_str().expect("test directories are UTF-8")])
            .map(String::from)
            .collect(),
        env: Vec::new(),
        log: node.dir().join(format!("{}.log", args[0])),
    }
}

/// Runs the program that the command line names.
pub fn run_program(args: &[String]) -> std::io::Result<()> {
    let address: SocketAddr = args[1].parse().map_err(std::io::Error::other)?;
    match args[0].as_str() {
        "echo" => serve_echo(TcpListener::bind(address)?),
        "chat" => run_chat(address),
        "retry" => run_retry(address, args[2].parse().map_err(std::io::Error::other)?),
        "name" => {
            println!("I am {}", nix::unistd::gethostname()?.display());
            print!("{}", std::fs::read_to_string("/etc/hosts")?);
            Ok(())
        }
        part => Err(std::io::Error::other(format!("unknown part {part}"))),
    }
}

pub fn serve_echo(listener: TcpListener) -> std::io::Result<()> {
    listener.set_nonblocking(false)?;
    for stream in listener.incoming() {
        let mut stream = stream?;
        stream.set_nodelay(true)?;
        std::thread::spawn(move || {
            let mut chunk = [0; 64 * 1024];
            while let Ok(length @ 1..) = stream.read(&mut chunk) {
                if stream.write_all(&chunk[..length]).is_err() {
                    break;
                }
            }
        });
    }
    Ok(())
}

fn run_chat(address: SocketAddr) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    for count in 0u64.. {
        stream.write_all(&count.to_be_bytes())?;
        let mut response = [0; 8];
        stream.read_exact(&mut response)?;
        println!("{}", u64::from_be_bytes(response));
        std::thread::sleep(Duration::from_millis(5));
    }
    Ok(())
}

fn run_retry(address: SocketAddr, bytes: usize) -> std::io::Result<()> {
    for attempt in 0..u8::MAX {
        let mut stream = TcpStream::connect(address)?;
        let sent = stream.write_all(&request(attempt, bytes));
        match sent.and_then(|()| stream.read(&mut [0])) {
            Ok(_) => {
                println!("ok");
                // Wait for the test to kill this program.
                loop {
                    std::thread::park();
                }
            }
            Err(error) => println!("{:?}", error.kind()),
        }
    }
    Ok(())
}

/// Returns the responses that the chat program has logged so far.
pub async fn responses(node: &dyn Node) -> Vec<u64> {
    let log = node.dir().join("chat.log");
    let bytes = node.read(&log, None, 1 << 20).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let complete_lines = text
        .rsplit_once('\n')
        .map_or("", |(complete_lines, _)| complete_lines);
    complete_lines
        .lines()
        .map_while(|line| line.parse().ok())
        .collect()
}

/// Returns the other processes in `/proc` whose command line contains `directory`.
pub fn processes_of(directory: &Path) -> Vec<i32> {
    let directory = directory
        .to_str()
        .expect("test directories are UTF-8")
        .as_bytes();
    let own = std::process::id() as i32;
    std::fs::read_dir("/proc")
        .expect("/proc is mounted")
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok())
        .filter(|pid| *pid != own && *pid != 1)
        .filter(|pid| {
            std::fs::read(format!("/proc/{pid}/cmdline"))
                .is_ok_and(|line| line.windows(directory.len()).any(|part| part == directory))
        })
        .collect()
}

/// Returns the CPU time so far of this process's forwarding threads.
pub fn thread_time_ms(environment: &str) -> u64 {
    let name = match environment {
        "netns" => "(switch)",
        _ => "(loopback)",
    };
    std::fs::read_dir("/proc/self/task")
        .expect("/proc is mounted")
        .flatten()
        .filter_map(|task| std::fs::read_to_string(task.path().join("stat")).ok())
        .filter(|stat| stat.contains(name))
        .filter_map(|stat| {
            // Fields 14 and 15: time in user and system mode, in ticks of 10 ms.
            let (_, rest) = stat.rsplit_once(')')?;
            let mut ticks = rest.split_ascii_whitespace().skip(11);
            let user: u64 = ticks.next()?.parse().ok()?;
            let system: u64 = ticks.next()?.parse().ok()?;
            Some(10 * (user + system))
        })
        .sum()
}

/// Returns the number of TCP segments retransmitted in this network namespace so far.
pub fn retransmitted_segments() -> u64 {
    let text = std::fs::read_to_string("/proc/self/net/snmp").unwrap_or_default();
    let mut lines = text.lines().filter_map(|line| line.strip_prefix("Tcp: "));
    let (Some(names), Some(values)) = (lines.next(), lines.next()) else {
        return 0;
    };
    let mut pairs = names.split(' ').zip(values.split(' '));
    let found = pairs.find(|(name, _)| *name == "RetransSegs");
    found.and_then(|(_, value)| value.parse().ok()).unwrap_or(0)
}

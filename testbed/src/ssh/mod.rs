//! Remote machines that are reached over ssh.
//!
//! `session` logs in, with the user's own `ssh` (`openssh`) or with libssh2 (`built_in`). `preflight` checks a machine before anything is
//! changed on it, and `deliver` uploads and starts the agent.

mod base_dir;
mod builds;
mod built_in;
mod deliver;
mod install;
mod openssh;
mod preflight;
mod session;
mod upload;

pub(crate) use built_in::suffice;

use crate::process::lock;
use crate::remote::inventory::{Login, Machine};
use crate::remote::requirements::Requirements;
use crate::remote::{Host, Member, Remote, Stream};
use crate::tree::Tree;
use crate::{Error, Result};
use async_trait::async_trait;
use builds::BuildTarget;
use futures::future::join_all;
use session::{Shell, Started};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use upload::UploadCache;

/// The agents' idle timeout: a machine is cleaned up when no controller has been connected for this long.
pub const AGENT_IDLE_TIMEOUT: Duration = Duration::from_secs(45);

/// Timeout for logging in and the work that follows, such as uploading a program over a slow connection.
const WORK_TIMEOUT: Duration = Duration::from_secs(600);

/// The settings that all machines of a run share.
#[derive(Clone)]
pub struct SshRun {
    /// Name of the run, which must be valid as a directory name.
    pub run: String,
    /// Local path of the agent's executable.
    pub agent: PathBuf,
    /// Other programs to upload. A missing build for a machine is reported before anything is changed there.
    pub programs: Vec<PathBuf>,
    /// The environment's name: `ssh` or `vagrant`.
    pub name: &'static str,
    /// Callback that receives a progress message for each upload.
    pub report: Arc<dyn Fn(&str) + Send + Sync>,
}

/// One machine.
#[derive(Clone)]
struct SshHost {
    machine: Machine,
    /// The address for the other nodes.
    address: IpAddr,
    plan: SshRun,
    uploads: UploadCache,
    /// Set once the agent has been uploaded.
    agent: Arc<Mutex<Option<Agent>>>,
    arch: String,
}

/// The agent's executable on a remote machine.
#[derive(Clone)]
struct Agent {
    remote_path: PathBuf,
    /// The kind of build that the machine needs for other programs.
    build_target: BuildTarget,
}

/// Checks all machines, uploads the agent and starts it. The problems of all machines are reported together, before any
/// machine is changed.
pub async fn open(
    machines: Vec<Machine>,
    plan: SshRun,
    required: Requirements,
) -> Result<Arc<Remote>> {
    let checks = machines.iter().map(|machine| {
        let (machine, plan, required) = (machine.clone(), plan.clone(), required.clone());
        blocking(move || preflight::check(&machine, &plan, &required))
    });
    let (machine_info, problems) = crate::remote::partition_results(join_all(checks).await);
    if !problems.is_empty() {
        return Err(Error::Unsupported(problems.join("\n")));
    }
    // Exempt the ssh ports of all machines everywhere, because the controller may run on one of them.
    let spared: BTreeSet<u16> = machine_info
        .iter()
        .map(|machine_info| machine_info.ssh_port)
        .collect();
    // A node with several addresses may send from another one than its `address`.
    let own_addresses = Vec::from_iter(machine_info.iter().filter_map(|info| info.own_address));
    let uploads = UploadCache::default();
    let mut members: Vec<Member> = Vec::new();
    for (mut machine, machine_info) in machines.into_iter().zip(machine_info) {
        let (node, address) = (
            machine.login.node.clone(),
            choose_route(&mut machine, &machine_info)?,
        );
        if let Some(other) = members.iter().find(|other| other.address == address) {
            return Err(Error::Unsupported(format!(
                "{} and {node} both have the address {address}: set `address` in the inventory to those at which the nodes reach each other",
                other.node
            )));
        }
        let mut admitted = own_addresses.clone();
        // Behind NAT, only the machine knows the controller's address. With a tunnel it may be that of a jump host.
        if machine.proxy.is_none() && machine.tunnel != Some(true) {
            admitted.extend(machine_info.client_address);
        }
        let host = SshHost {
            machine,
            address,
            plan: plan.clone(),
            uploads: uploads.clone(),
            agent: Arc::default(),
            arch: machine_info.arch,
        };
        members.push(Member {
            dir: host.run_dir().join(node.as_str()),
            node,
            address,
            spared: spared.iter().copied().collect(),
            admitted,
            host: Arc::new(host),
        });
    }
    Remote::new(plan.name, members).await
}

/// Cleans up a machine, and returns its agent's report in JSON. Returns `None` if shakedown has left no agent there.
pub async fn heal(machine: Machine) -> Result<Option<String>> {
    blocking(move || Shell::open(&machine)?.heal()).await
}

/// Returns the address at which the other nodes reach a machine. Chooses a tunnel if the controller evidently cannot reach it.
fn choose_route(machine: &mut Machine, info: &preflight::MachineInfo) -> Result<IpAddr> {
    let Login {
        node,
        host,
        address: given,
        ..
    } = &machine.login;
    let found = info
        .own_address
        .or(info.dialled.first().copied())
        .filter(|address| !address.is_loopback());
    let address = given.or(found).ok_or_else(|| {
        Error::Unsupported(format!(
            "{node}: {host} is a loopback address, which the other nodes cannot reach: set the node's `address` in the inventory"
        ))
    })?;
    // An address that the user has given may be on a second network of the controller, as with Vagrant.
    let is_translated = given.is_none() && !info.dialled.contains(&address);
    if machine.proxy.is_some() || is_translated {
        machine.tunnel.get_or_insert(true);
    }
    Ok(address)
}

/// Returns the standard streams of a remote command.
fn stream(Started { socket, stderr }: Started) -> Result<Stream> {
    let (from, to) = socket
        .set_nonblocking(true)
        .and_then(|()| tokio::net::UnixStream::from_std(socket))
        .map_err(Error::io("create a socket pair"))?
        .into_split();
    Ok(Stream {
        from: Box::new(from),
        to: Box::new(to),
        stderr,
    })
}

#[async_trait]
impl Host for SshHost {
    async fn connect(&self) -> Result<Stream> {
        let attached = self.with_session(|host, shell| {
            let previous_agent = lock(&host.agent).clone();
            let agent = match previous_agent {
                Some(agent) if shell.has(&agent.remote_path)? => agent,
                Some(_) => host.upload_agent(&shell)?,
                None => {
                    shell.discard_abandoned(&host.run_dir())?;
                    host.upload_agent(&shell)?
                }
            };
            *lock(&host.agent) = Some(agent.clone());
            shell.attach(&agent.remote_path, &host.plan.run)
        });
        stream(attached.await?)
    }

    fn needs_tunnel(&self) -> Option<bool> {
        self.machine.tunnel
    }

    async fn tunnel(&self) -> Result<Stream> {
        let started = self.with_session(|host, shell| {
            shell.tunnel(&host.agent().unwrap_or_default(), host.address)
        });
        stream(started.await?)
    }

    fn agent(&self) -> Option<PathBuf> {
        Some(lock(&self.agent).as_ref()?.remote_path.clone())
    }

    async fn deliver_tree(&self, name: &str, sha256: &str, tree: Arc<Tree>) -> Result<PathBuf> {
        let base_dir = if self.machine.login.keep_program {
            deliver::bin(&self.machine.login)
        } else {
            self.run_dir()
        };
        let (remote_path, name) = (
            base_dir.join(format!("{sha256:.16}-{name}")),
            name.to_owned(),
        );
        self.with_session(move |host, shell| {
            let started_at = Instant::now();
            if !shell.has(&remote_path)? {
                shell.deliver_tree(&host.agent().unwrap_or_default(), &tree, &remote_path)?;
                host.report_upload(&name, tree.bytes(), started_at);
            }
            Ok(remote_path)
        })
        .await
    }

    async fn deliver(&self, program: &Path) -> Result<PathBuf> {
        let agent = lock(&self.agent).clone();
        let build_target = agent.map_or_else(
            || BuildTarget::for_arch(&self.arch),
            |agent| agent.build_target,
        );
        let build = build(&self.machine.login, &build_target, program);
        self.with_session(|host, shell| host.upload_program(&shell, &build?))
            .await
    }
}

impl SshHost {
    fn run_dir(&self) -> PathBuf {
        self.machine.login.dir.join("runs").join(&self.plan.run)
    }

    /// Runs `work` in a new ssh session.
    async fn with_session<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self, Shell) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let host = self.clone();
        blocking(move || work(&host, Shell::open(&host.machine)?)).await
    }

    /// Uploads a build of the agent that runs on the machine. Blocks.
    fn upload_agent(&self, shell: &Shell) -> Result<Agent> {
        let (login, program) = (&self.machine.login, &self.plan.agent);
        let mut build_target = BuildTarget::for_arch(&self.arch);
        let remote_path = self.upload_program(shell, &build(login, &build_target, program)?)?;
        let Some(why) = shell.startup_error(&remote_path)? else {
            return Ok(Agent {
                remote_path,
                build_target,
            });
        };
        build_target.is_static = true;
        let build = build(login, &build_target, program).map_err(|error| {
            Error::Unsupported(format!(
                "{error}; the local build does not start there: {why}"
            ))
        })?;
        let remote_path = self.upload_program(shell, &build)?;
        match shell.startup_error(&remote_path)? {
            None => Ok(Agent {
                remote_path,
                build_target,
            }),
            Some(why) => Err(Error::Unsupported(format!(
                "{}: {} does not start there: {why}",
                session::host_label(login),
                build.display()
            ))),
        }
    }

    /// Uploads a program unless it is already there, reports the upload, and returns the remote path. Blocks.
    fn upload_program(&self, shell: &Shell, program: &Path) -> Result<PathBuf> {
        let upload = self.uploads.get(program)?;
        let started_at = Instant::now();
        let name = program.file_name().unwrap_or_default().to_string_lossy();
        let remote_path =
            deliver::bin(&self.machine.login).join(format!("{:.16}-{name}", upload.sha256));
        if shell.deliver(&name, &upload, &remote_path)? {
            self.report_upload(&name, upload.packed().len() as u64, started_at);
        }
        Ok(remote_path)
    }

    fn report_upload(&self, name: &str, bytes: u64, started_at: Instant) {
        (self.plan.report)(&format!(
            "{}: uploaded {name}, {:.1} MiB in {:.1} s",
            session::host_label(&self.machine.login),
            bytes as f64 / f64::from(1 << 20),
            started_at.elapsed().as_secs_f64()
        ));
    }
}

fn build(login: &Login, build_target: &BuildTarget, program: &Path) -> Result<PathBuf> {
    let host_label = session::host_label(login);
    let build = build_target.build(program);
    build.map_err(|error| {
        Error::Unsupported(format!(
            "{host_label}: it runs Linux on {}, and {error}",
            build_target.arch
        ))
    })
}

/// Runs blocking ssh work on a new thread. `ssh` has no timeout for the ssh agent, which may prompt its user. In that
/// case the thread is abandoned.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (done, outcome) = tokio::sync::oneshot::channel();
    std::thread::Builder::new()
        .name("ssh".to_owned())
        .spawn(move || {
            // The caller may have timed out.
            let _ = done.send(work());
        })
        .map_err(Error::io("start a thread for ssh"))?;
    match tokio::time::timeout(WORK_TIMEOUT, outcome).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err(Error::Failed("an ssh thread panicked".into())),
        Err(_) => Err(Error::Failed(format!(
            "the ssh operation did not finish within {WORK_TIMEOUT:?}: is the ssh agent waiting for a confirmation?"
        ))),
    }
}

//! Machines reached by ssh.
//!
//! [`session`] connects and logs in, `pump` carries the conversation with an agent, `preflight` finds what a machine
//! lacks before anything is changed on it. Needs the feature `ssh`, which links OpenSSL.

mod builds;
mod deliver;
mod known_hosts;
mod parcel;
mod preflight;
mod pump;
mod session;

use crate::process::lock;
use crate::remote::inventory::Login;
use crate::remote::requirements::Requirements;
use crate::remote::{Host, Member, Remote, Said, Stream};
use crate::tree::Tree;
use crate::{Error, Result};
use async_trait::async_trait;
use builds::Needs;
use futures::future::{join_all, try_join_all};
use parcel::Parcels;
use session::Shell;
use std::collections::BTreeSet;
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Everything on a machine is undone when no controller has been connected for so long.
pub const PATIENCE: Duration = Duration::from_secs(45);

/// For logging in and what is done then, such as bringing a program over a slow line.
const WORK: Duration = Duration::from_secs(600);

/// What all machines of a run have in common.
#[derive(Clone)]
pub struct SshRun {
    /// Name of the run, plain enough for a folder.
    pub run: String,
    /// The agent's program on this machine.
    pub agent: PathBuf,
    /// Others that will be brought: what can't run on a machine is said before anything is changed there.
    pub programs: Vec<PathBuf>,
    /// `ssh` or `vagrant`.
    pub name: &'static str,
    /// Is told what was brought where, as it comes.
    pub told: Arc<dyn Fn(&str) + Send + Sync>,
}

/// One machine.
#[derive(Clone)]
struct SshHost {
    login: Login,
    plan: SshRun,
    parcels: Parcels,
    /// Once it was brought.
    agent: Arc<Mutex<Option<Agent>>>,
    processor: String,
}

/// An agent's program on its machine.
#[derive(Clone)]
struct Agent {
    there: PathBuf,
    /// What the machine needs of others.
    needs: Needs,
}

/// Looks at all machines, brings the agent to them and starts it. What any of them lacks is said, of all at once, before
/// anything is changed on one.
pub async fn open(logins: Vec<Login>, plan: SshRun) -> Result<Arc<Remote>> {
    open_for(logins, plan, Requirements::default()).await
}

/// The same for a store that needs more of them than strata does.
pub async fn open_for(
    logins: Vec<Login>,
    plan: SshRun,
    required: Requirements,
) -> Result<Arc<Remote>> {
    let looked = logins.iter().map(|login| {
        let (login, plan, required) = (login.clone(), plan.clone(), required.clone());
        blocking(move || preflight::look(&login, &plan, &required))
    });
    let (seen, problems) = crate::remote::sort_out(join_all(looked).await);
    if !problems.is_empty() {
        return Err(Error::Unsupported(problems.join("\n")));
    }
    // The controller may run on one of them, whose connections to the others are its own as well.
    let spared: BTreeSet<u16> = seen.iter().map(|seen| seen.ssh_port).collect();
    let parcels = Parcels::default();
    let addresses = try_join_all(logins.iter().map(address)).await?;
    let mut members = Vec::new();
    for ((login, seen), address) in logins.into_iter().zip(seen).zip(addresses) {
        let host = SshHost {
            login,
            plan: plan.clone(),
            parcels: parcels.clone(),
            agent: Arc::default(),
            processor: seen.processor,
        };
        members.push(Member {
            node: host.login.node.clone(),
            address,
            spared: spared.iter().copied().collect(),
            dir: host.run_folder().join(host.login.node.as_str()),
            host: Arc::new(host),
        });
    }
    Remote::new(plan.name, members).await
}

/// What was undone on a machine, as its agent says it in JSON; `None`: nothing of shakedown is there.
pub async fn heal(login: Login) -> Result<Option<String>> {
    blocking(move || Shell::open(&login)?.heal()).await
}

/// Where the others reach it.
async fn address(login: &Login) -> Result<IpAddr> {
    if let Some(address) = login.address {
        return Ok(address);
    }
    let (host, port, node) = (login.host.clone(), login.port, login.node.clone());
    blocking(move || {
        let found = (host.as_str(), port).to_socket_addrs();
        let first = found.map_err(Error::io(format!("{node}: {host}")))?.next();
        let first = first.ok_or_else(|| Error::Failed(format!("{node}: {host} has no address")))?;
        match first.ip() {
            ip if ip.is_loopback() => Err(Error::Unsupported(format!(
                "{node}: {host} is an address of this machine, where the other nodes don't reach it: name the node's \
                 own as `address` in the inventory"
            ))),
            ip => Ok(ip),
        }
    })
    .await
}

#[async_trait]
impl Host for SshHost {
    async fn connect(&self) -> Result<Stream> {
        let (ours, theirs) = UnixStream::pair().map_err(Error::io("a pair of sockets"))?;
        let attached = self.logged_in(|host, shell| {
            let before = lock(&host.agent).clone();
            let agent = match before {
                Some(agent) if shell.has(&agent.there)? => agent,
                _ => host.bring_agent(&shell)?,
            };
            *lock(&host.agent) = Some(agent.clone());
            Ok((shell.attach(&agent.there, &host.plan.run)?, shell))
        });
        let (channel, shell) = attached.await?;
        let said = Said::default();
        let heard = said.clone();
        std::thread::Builder::new()
            .name(format!("ssh-{}", self.login.node))
            .spawn(move || pump::run(&shell, channel, theirs, &heard))
            .map_err(Error::io("start the thread of a connection"))?;
        let (from, to) = ours
            .set_nonblocking(true)
            .and_then(|()| tokio::net::UnixStream::from_std(ours))
            .map_err(Error::io("a pair of sockets"))?
            .into_split();
        Ok(Stream {
            from: Box::new(from),
            to: Box::new(to),
            said,
        })
    }

    fn agent(&self) -> Option<PathBuf> {
        Some(lock(&self.agent).as_ref()?.there.clone())
    }

    async fn deliver_tree(&self, name: &str, sha256: &str, tree: Arc<Tree>) -> Result<PathBuf> {
        let folder = match self.login.keep_program {
            true => deliver::bin(&self.login),
            false => self.run_folder(),
        };
        let (there, name) = (folder.join(format!("{sha256:.16}-{name}")), name.to_owned());
        self.logged_in(move |host, shell| {
            let began = Instant::now();
            if !shell.has(&there)? {
                shell.deliver_tree(&host.agent().unwrap_or_default(), &tree, &there)?;
                host.tell_brought(&name, tree.bytes(), began);
            }
            Ok(there)
        })
        .await
    }

    async fn deliver(&self, program: &Path) -> Result<PathBuf> {
        let agent = lock(&self.agent).clone();
        let needs = agent.map_or_else(|| Needs::of(&self.processor), |agent| agent.needs);
        let build = build(&self.login, &needs, program);
        self.logged_in(|host, shell| host.bring(&shell, &build?))
            .await
    }
}

impl SshHost {
    fn run_folder(&self) -> PathBuf {
        self.login.dir.join("runs").join(&self.plan.run)
    }

    /// Does this in a session of its own.
    async fn logged_in<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self, Shell) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let host = self.clone();
        blocking(move || work(&host, Shell::open(&host.login)?)).await
    }

    /// Brings the agent there, in a build that runs there. Blocks.
    fn bring_agent(&self, shell: &Shell) -> Result<Agent> {
        let (login, program) = (&self.login, &self.plan.agent);
        let mut needs = Needs::of(&self.processor);
        let there = self.bring(shell, &build(login, &needs, program)?)?;
        let Some(why) = shell.does_not_run(&there)? else {
            return Ok(Agent { there, needs });
        };
        needs.is_static = true;
        let build = build(login, &needs, program).map_err(|error| {
            Error::Unsupported(format!(
                "{error}; the build of this machine does not start there: {why}"
            ))
        })?;
        let there = self.bring(shell, &build)?;
        match shell.does_not_run(&there)? {
            None => Ok(Agent { there, needs }),
            Some(why) => Err(Error::Unsupported(format!(
                "{}: {} does not start there: {why}",
                session::place(login),
                build.display()
            ))),
        }
    }

    /// Brings a program there unless it is there, and tells if it was not; where it is. Blocks.
    fn bring(&self, shell: &Shell, program: &Path) -> Result<PathBuf> {
        let parcel = self.parcels.of(program)?;
        let began = Instant::now();
        let name = program.file_name().unwrap_or_default().to_string_lossy();
        let there = deliver::bin(&self.login).join(format!("{:.16}-{name}", parcel.sha256));
        if shell.deliver(&name, &parcel, &there)? {
            self.tell_brought(&name, parcel.packed.len() as u64, began);
        }
        Ok(there)
    }

    fn tell_brought(&self, name: &str, bytes: u64, began: Instant) {
        (self.plan.told)(&format!(
            "{}: {name} brought, {:.1} MiB in {:.1} s",
            session::place(&self.login),
            bytes as f64 / f64::from(1 << 20),
            began.elapsed().as_secs_f64()
        ));
    }
}

fn build(login: &Login, needs: &Needs, program: &Path) -> Result<PathBuf> {
    let place = session::place(login);
    let build = needs.build(program);
    build.map_err(|error| {
        Error::Unsupported(format!(
            "{place}: it is a Linux {}, and {error}",
            needs.processor
        ))
    })
}

/// Does what waits for a machine on a thread of its own. The library waits for the ssh agent without a bound, which may
/// ask its user something: then the thread is left behind.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let (done, outcome) = tokio::sync::oneshot::channel();
    std::thread::Builder::new()
        .name("ssh".to_owned())
        .spawn(move || {
            // Nobody waits any more.
            let _ = done.send(work());
        })
        .map_err(Error::io("start a thread for ssh"))?;
    match tokio::time::timeout(WORK, outcome).await {
        Ok(Ok(outcome)) => outcome,
        Ok(Err(_)) => Err(Error::Failed("a thread for ssh ended abnormally".into())),
        Err(_) => Err(Error::Failed(format!(
            "no end of logging in and what is done then within {WORK:?}: does the ssh agent wait for somebody?"
        ))),
    }
}

#[deprecated(note = "it is called SshRun")]
pub type Plan = SshRun;

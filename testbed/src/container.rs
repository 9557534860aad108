//! Runs programs with their own root directory, such as a container image, without a container engine or root
//! privileges.
//!
//! `shakedown` and its agent both have the subcommand [`COMMAND`], which enters a container and then *execs* the
//! program, so that it can be signalled and measured like any other process. The first program creates the namespaces,
//! later ones join them, and the mounts disappear when the last one exits. The network and pid namespaces are the
//! node's. This is not a sandbox.

use crate::process::{self, stat};
use crate::tree::{self, Tree, at, resolve};
use crate::{NodeId, Process, ProcessState};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::unistd::{getegid, geteuid, pivot_root, sethostname};
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The subcommand's name. Its arguments are a [`Container`] in JSON, `--`, the program and the program's arguments.
pub const COMMAND: &str = "in-container";

/// Subdirectory of a container's directory that holds the changes to its root.
pub const STATE: &str = "container";
/// Subdirectory of [`STATE`] that holds a full copy of the root where overlayfs is unavailable.
const COPY: &str = "copy";
const NONE: Option<&str> = None;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Container {
    /// The image's root directory, which is never modified.
    pub root: PathBuf,
    /// The container's directory. Programs with the same directory share one container.
    pub directory: PathBuf,
    /// User and group id. They appear to own all files, and no other ids are mapped.
    pub user: (u32, u32),
    pub hostname: String,
    pub hosts: Vec<(IpAddr, String)>,
    /// Host files and directories that are mounted at the same path inside.
    pub visible: Vec<PathBuf>,
    pub mounts: Vec<Mount>,
    /// Environment variables. Later entries override earlier ones.
    pub variables: Vec<(String, String)>,
    pub workdir: PathBuf,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Mount {
    pub inside: PathBuf,
    /// Path on the host. If missing, it is created as a copy of `original`, or else of the image's content at `inside`.
    pub outside: PathBuf,
    pub original: Option<PathBuf>,
}

/// Returns a path by which other processes can start this executable, even if it is rebuilt in the meantime.
pub fn own_program() -> PathBuf {
    format!("/proc/{}/exe", std::process::id()).into()
}

/// Executes [`COMMAND`]. The process must be single-threaded. Returns only on failure, with the exit code.
pub fn run(container: &str, command: &[String]) -> u8 {
    let container = serde_json::from_str::<Container>(container).map_err(io::Error::from);
    let Err(error) = container.and_then(|container| container.exec(command));
    eprintln!("error: {error}");
    127
}

/// Removes what the container in this directory needs only while it runs: the overlay's work directory, or the copy of
/// its root.
pub fn clean_up(directory: &Path) -> io::Result<()> {
    tree::remove(&directory.join(STATE).join("work"))?;
    tree::remove(&directory.join(STATE).join(COPY))
}

impl Container {
    /// Returns the command line that runs `args` in the container, or only creates it if `args` is empty. `runner` is a
    /// program that implements [`COMMAND`].
    pub fn command(&self, runner: &Path, program_args: Vec<String>) -> io::Result<Vec<String>> {
        let runner_args = [
            runner.display().to_string(),
            COMMAND.into(),
            serde_json::to_string(self)?,
            "--".into(),
        ];
        Ok(runner_args.into_iter().chain(program_args).collect())
    }

    fn exec(&self, command: &[String]) -> io::Result<Infallible> {
        self.enter()?;
        let Some((program, args)) = command.split_first() else {
            std::process::exit(0)
        };
        fs::create_dir_all(&self.workdir).map_err(at(&self.workdir))?;
        // These variables identify orphaned processes for cleanup.
        let cleanup_variables = std::env::vars_os()
            .filter(|(name, _)| name.as_encoded_bytes().starts_with(b"SHAKEDOWN_"));
        let error = Command::new(program)
            .args(args)
            .current_dir(&self.workdir)
            .env_clear()
            .envs(cleanup_variables)
            .env("HOSTNAME", &self.hostname)
            .envs(self.variables.iter().cloned())
            .exec();
        let hint = match error.kind() {
            io::ErrorKind::NotFound => {
                "; the image lacks it, or the interpreter or loader that it names"
            }
            _ => "",
        };
        Err(io::Error::other(format!("{program}: {error}{hint}")))
    }

    fn enter(&self) -> io::Result<()> {
        let state = self.directory.join(STATE);
        fs::create_dir_all(&state).map_err(at(&state))?;
        let path = state.join("programs");
        let mut list = File::options().create(true).append(true).open(&path)?;
        list.lock()?;
        let boot = process::boot();
        let (recorded_boot, mut inside): (String, Vec<Process>) =
            serde_json::from_slice(&fs::read(&path)?).unwrap_or_default();
        inside.retain(|other| recorded_boot == boot && stat::state(other) != ProcessState::Gone);
        match inside.iter().find_map(|other| open_namespaces(other).ok()) {
            Some(namespaces) => {
                for namespace in namespaces {
                    setns(namespace, CloneFlags::empty()).map_err(failed("join the container"))?;
                }
            }
            None => self.create_container(&state)?,
        }
        let pid = std::process::id() as i32;
        inside.push(stat::identify(NodeId::new(self.hostname.as_str()), pid)?);
        list.set_len(0)?;
        list.write_all(&serde_json::to_vec(&(boot, inside))?)
    }

    fn create_container(&self, state: &Path) -> io::Result<()> {
        self.unshare()?;
        mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)
            .map_err(failed("make the mounts private"))?;
        sethostname(&self.hostname)?;
        std::env::set_current_dir(state)?;
        let root = state.join("root");
        fs::create_dir_all(&root)?;
        if Path::new(COPY).exists() || self.overlay(&root).is_err() {
            copy_once(&self.root, Path::new(COPY))?;
            bind(Path::new(COPY), &root)?;
        }
        self.create_runtime_files(&root)?;
        for mount in &self.mounts {
            let inside = resolve(&root, &mount.inside)?;
            let original = mount.original.as_ref().unwrap_or(&inside);
            if !mount.outside.exists() {
                if original.exists() {
                    copy_once(original, &mount.outside)?
                } else {
                    fs::create_dir_all(&mount.outside)?
                }
                Tree::from_path(&mount.outside)?.sync()?;
            }
            bind(&mount.outside, &inside)?;
        }
        for path in ["/dev", "/proc", "/sys"]
            .map(PathBuf::from)
            .iter()
            .chain(&self.visible)
        {
            bind(path, &resolve(&root, path)?)?;
        }
        let shm_dir = resolve(&root, Path::new("/dev/shm"))?;
        if shm_dir.is_dir() && !self.visible.iter().any(|path| path.starts_with("/dev/shm")) {
            mount(Some("shm"), &shm_dir, Some("tmpfs"), MsFlags::empty(), NONE)
                .map_err(failed("mount /dev/shm"))?;
        }
        std::env::set_current_dir(&root)?;
        pivot_root(".", ".")
            .and_then(|()| umount2(".", MntFlags::MNT_DETACH))
            .map_err(failed("change the root directory"))
    }

    fn unshare(&self) -> io::Result<()> {
        let (uid, gid) = (geteuid(), getegid());
        let namespaces = CloneFlags::CLONE_NEWNS | CloneFlags::CLONE_NEWUTS;
        if self.user.0 == 0 && uid.is_root() && unshare(namespaces).is_ok() {
            return Ok(());
        }
        let as_user = || {
            unshare(namespaces | CloneFlags::CLONE_NEWUSER)?;
            fs::write("/proc/self/setgroups", "deny")?;
            fs::write("/proc/self/uid_map", format!("{} {uid} 1", self.user.0))?;
            fs::write("/proc/self/gid_map", format!("{} {gid} 1", self.user.1))
        };
        as_user().map_err(failed(
            "an image needs user namespaces (`shakedown doctor` explains how to enable them)",
        ))
    }

    /// Mounts an overlay that keeps its changes in the current directory. The options contain no user paths, because
    /// commas and colons are separators there.
    fn overlay(&self, on: &Path) -> io::Result<()> {
        fs::create_dir_all("changes")?;
        fs::create_dir_all("work")?;
        let lower = File::open(&self.root)?;
        let options = format!(
            "lowerdir=/proc/self/fd/{},upperdir=changes,workdir=work,userxattr",
            lower.as_raw_fd()
        );
        let mounted = mount(
            Some("overlay"),
            on,
            Some("overlay"),
            MsFlags::empty(),
            Some(options.as_str()),
        );
        // The kernel creates this directory without permissions, which would keep even its owner from removing the run.
        fs::set_permissions("work/work", Permissions::from_mode(0o700))?;
        Ok(mounted?)
    }

    /// Creates the files that images expect the container engine to provide.
    fn create_runtime_files(&self, root: &Path) -> io::Result<()> {
        let inside = |path: &str| resolve(root, Path::new(path));
        fs::create_dir_all(inside("etc")?)?;
        fs::create_dir_all(inside("tmp")?)?;
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        hosts.extend(
            self.hosts
                .iter()
                .map(|(address, name)| format!("{address} {name}\n")),
        );
        let (uid, gid) = self.user;
        let mut users = fs::read_to_string(inside("etc/passwd")?).unwrap_or_default();
        if !users
            .lines()
            .any(|line| line.split(':').nth(2) == Some(&uid.to_string()))
        {
            let name = if uid == 0 { "root" } else { "shakedown" };
            users.insert_str(0, &format!("{name}:x:{uid}:{gid}::/:/bin/sh\n"));
        }
        let resolver = fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
        let hostname = format!("{}\n", self.hostname);
        for (name, text) in [
            ("hosts", hosts),
            ("hostname", hostname),
            ("passwd", users),
            ("resolv.conf", resolver),
        ] {
            let path = inside("etc")?.join(name);
            tree::remove(&path)?;
            fs::write(&path, text).map_err(at(&path))?;
        }
        Ok(())
    }
}

/// Opens the namespaces of `other` that differ from this process's, in the order in which they can be entered.
fn open_namespaces(other: &Process) -> io::Result<Vec<File>> {
    let mut namespaces = Vec::new();
    for kind in ["user", "uts", "mnt"] {
        let namespace_file = File::open(format!("/proc/{}/ns/{kind}", other.pid))?;
        if namespace_file.metadata()?.ino() != fs::metadata(format!("/proc/self/ns/{kind}"))?.ino()
        {
            namespaces.push(namespace_file);
        }
    }
    Ok(namespaces)
}

fn bind(from: &Path, on: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::create_dir_all(on).map_err(at(on))?;
    } else if !on.exists() {
        fs::create_dir_all(on.parent().unwrap_or(on))
            .and_then(|()| fs::write(on, ""))
            .map_err(at(on))?;
    }
    let what = format!("mount {} on {}", from.display(), on.display());
    mount(
        Some(from),
        on,
        NONE,
        MsFlags::MS_BIND | MsFlags::MS_REC,
        NONE,
    )
    .map_err(failed(&what))
}

fn copy_once(from: &Path, to: &Path) -> io::Result<()> {
    if to.exists() {
        return Ok(());
    }
    let parent = to.parent().unwrap_or(to);
    fs::create_dir_all(parent)?;
    // Nodes that share a mount may get here at the same time.
    let lock = File::open(parent.join("."))?;
    if lock.lock().is_ok() && to.exists() {
        return Ok(());
    }
    let part = to.with_added_extension("part");
    tree::remove(&part)?;
    let mut copy = Command::new("cp");
    copy.args(["-RH", "--preserve=timestamps,links", "--reflink=auto", "--"]);
    if copy.arg(from).arg(&part).status()?.success() {
        fs::rename(part, to)
    } else {
        Err(io::Error::other(format!("cannot copy {}", from.display())))
    }
}

fn failed<E: Into<io::Error>>(what: &str) -> impl FnOnce(E) -> io::Error {
    move |error| io::Error::other(format!("{what}: {}", error.into()))
}

//! Uploads programs to remote machines, skipping those whose content is already there, and runs the agent's commands.

use super::session::{Shell, Started};
use super::upload::Upload;
use super::{AGENT_IDLE_TIMEOUT, base_dir};
use crate::Result;
use crate::remote::inventory::Login;
use crate::remote::protocol::{HEARTBEAT, MAX_SILENCE};
use crate::tree::Tree;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use text::shell;

/// Timeout for cleaning up a machine.
const HEAL_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Shell {
    /// Uploads a program unless it is already there, and returns whether it was uploaded. Blocks.
    pub fn deliver(&self, name: &str, upload: &Upload, remote_path: &Path) -> Result<bool> {
        let (hash, bin_dir, target) = (
            &upload.sha256,
            quoted(&bin(&self.login)),
            quoted(remote_path),
        );
        let create_base = base_dir::create(&self.login.dir);
        // Compare the content, because the name alone proves nothing.
        let hash_check = format!(
            "{create_base} && test -x {target} && echo {hash}' '{target} | sha256sum --check --quiet"
        );
        if self.run(&self.script(&hash_check))?.status == 0 {
            return Ok(false);
        }
        // Write to a temporary name until the file is complete.
        let script = format!(
            "{create_base} && mkdir -p {bin_dir} && t=$(mktemp {target}.XXXXXX) && trap 'rm -f \"$t\"' EXIT && \
             gzip -dc > \"$t\" && chmod 755 \"$t\" && echo \"{hash}  $t\" | sha256sum --check --quiet && sync \"$t\" && mv \"$t\" {target} && \
             echo brought"
        );
        match &*self.run_checked(&self.script(&script), upload.packed())? {
            "brought" => Ok(true),
            outcome => Err(self.failed(&format!("cannot upload {name}"), outcome)),
        }
    }

    /// Uploads a tree, which the agent unpacks into a directory. Blocks.
    pub fn deliver_tree(&self, agent: &Path, tree: &Tree, remote_path: &Path) -> Result<()> {
        let command = self.as_root(&format!(
            "{} receive {}",
            quoted(agent),
            quoted(remote_path)
        ));
        // The agent prints nothing while it waits for its disk.
        let outcome = self.feed(&command, &|to| tree.pack(to), super::WORK_TIMEOUT)?;
        self.output("cannot upload the files", outcome).map(drop)
    }

    /// Returns whether an earlier upload still exists, without checking its content.
    pub fn has(&self, path: &Path) -> Result<bool> {
        let test_command = self.as_root(&format!("test -x {}", quoted(path)));
        Ok(self.run(&test_command)?.status == 0)
    }

    /// Returns why an uploaded program does not start, or `None` if it does.
    pub fn startup_error(&self, program: &Path) -> Result<Option<String>> {
        let outcome = self.run(&self.as_root(&format!("{} --version", quoted(program))))?;
        Ok((outcome.status != 0).then(|| outcome.errors.trim().to_owned()))
    }

    /// Starts the command that connects to the agent of a run.
    pub fn attach(self, agent: &Path, run: &str) -> Result<Started> {
        let command = format!(
            "{} attach --base {} --run {} --idle-timeout {}s{}",
            quoted(agent),
            quoted(&self.login.dir),
            shell::quoted(run),
            AGENT_IDLE_TIMEOUT.as_secs(),
            keep_flag(&self.login)
        );
        self.start_agent(&command)
    }

    /// Starts the machine's end of a tunnel to its own address.
    pub fn tunnel(self, agent: &Path, address: IpAddr) -> Result<Started> {
        self.start_agent(&format!("{} tunnel {address}", quoted(agent)))
    }

    /// Ends what an earlier controller has left of a run with the same name, such as a resumed experiment's. Its agent would
    /// take new requests for repetitions of old ones, and its servers would still be running.
    pub fn discard_abandoned(&self, run_dir: &Path) -> Result<()> {
        // If the connection was not closed, the agent counts the controller as connected for this long.
        let deadline = Instant::now() + MAX_SILENCE + HEARTBEAT;
        while self.has(run_dir)? && self.heal()?.is_some() && self.has(run_dir)? {
            if Instant::now() >= deadline {
                let remedy = "stop it, or run: shakedown heal --env ssh";
                return Err(self.failed("another command is using this host", remedy));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Cleans up the machine with the newest uploaded agent. Returns `None` if there is none.
    pub fn heal(&self) -> Result<Option<String>> {
        let (base, bin) = (quoted(&self.login.dir), quoted(&bin(&self.login)));
        let newest = format!("ls -t {bin}/*-shakedown-agent 2>/dev/null | head -n 1");
        let agent = self.run_checked(&self.script(&newest), &[])?;
        if agent.is_empty() {
            return Ok(None);
        }
        let obstacle = self.run_checked(&self.script(&base_dir::obstacle(&self.login.dir)), &[])?;
        if !obstacle.is_empty() {
            return Err(self.failed(
                "cannot clean up",
                base_dir::refusal(&self.login.dir, &obstacle),
            ));
        }
        let (agent, keep_flag) = (shell::quoted(&agent), keep_flag(&self.login));
        let heal = self.as_root(&format!("{agent} heal --base {base}{keep_flag}"));
        // The command waits for agents to kill their processes.
        let outcome = self.run_slow(&heal, HEAL_TIMEOUT)?;
        self.output("cleanup failed", outcome).map(Some)
    }
}

/// Returns the agent's flag for keeping uploaded programs, if that is configured.
fn keep_flag(login: &Login) -> &'static str {
    if login.keep_program {
        " --keep-programs"
    } else {
        ""
    }
}

pub(super) fn bin(login: &Login) -> PathBuf {
    login.dir.join("bin")
}

fn quoted(path: &Path) -> String {
    shell::quoted(&path.display().to_string())
}

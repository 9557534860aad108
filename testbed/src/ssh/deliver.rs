//! Programs on other machines: brought there once, told by their content.

use super::PATIENCE;
use super::parcel::Parcel;
use super::session::Shell;
use crate::Result;
use crate::remote::inventory::Login;
use crate::tree::Tree;
use std::path::{Path, PathBuf};
use std::time::Duration;
use text::shell;

/// For everything on a machine to be undone.
const HEAL: Duration = Duration::from_secs(120);

impl Shell {
    /// Brings a program there unless it is there; whether it did. Blocks.
    pub fn deliver(&self, name: &str, parcel: &Parcel, there: &Path) -> Result<bool> {
        let (hash, folder, target) = (&parcel.sha256, quoted(&bin(&self.login)), quoted(there));
        // By its content: its name alone tells nothing.
        let same =
            format!("test -x {target} && echo {hash}' '{target} | sha256sum --check --quiet");
        if self.run(&self.script(&same))?.status == 0 {
            return Ok(false);
        }
        // Under another name until it is whole.
        let script = format!(
            "umask 022 && mkdir -p {folder} && t=$(mktemp {folder}/new.XXXXXX) && trap 'rm -f \"$t\"' EXIT && \
             gzip -dc > \"$t\" && chmod 755 \"$t\" && echo \"{hash}  $t\" | sha256sum --check --quiet && sync \"$t\" && mv \"$t\" {target} && \
             echo brought"
        );
        match &*self.run_well(&self.script(&script), &parcel.packed)? {
            "brought" => Ok(true),
            said => Err(self.failed(&format!("{name} was not brought"), said)),
        }
    }

    /// Has the agent make a folder of a tree. Blocks.
    pub fn deliver_tree(&self, agent: &Path, tree: &Tree, there: &Path) -> Result<()> {
        // It says nothing while it waits for its disk.
        self.session.set_timeout(super::WORK.as_millis() as u32);
        let command = self.as_root(&format!("{} receive {}", quoted(agent), quoted(there)));
        let said = self.feed(&command, |to| tree.pack(to))?;
        self.output("files were not brought", said).map(drop)
    }

    /// Whether what was brought before is there still, as far as its name tells.
    pub fn has(&self, path: &Path) -> Result<bool> {
        let look = self.as_root(&format!("test -x {}", quoted(path)));
        Ok(self.run(&look)?.status == 0)
    }

    /// Why a program that was brought does not start there; nothing if it does.
    pub fn does_not_run(&self, program: &Path) -> Result<Option<String>> {
        let said = self.run(&self.as_root(&format!("{} --version", quoted(program))))?;
        Ok((said.status != 0).then(|| said.errors.trim().to_owned()))
    }

    /// Starts the command that converses with the agent of a run.
    pub fn attach(&self, agent: &Path, run: &str) -> Result<ssh2::Channel> {
        let command = format!(
            "{} attach --base {} --run {} --patience {}s{}",
            quoted(agent),
            quoted(&self.login.dir),
            shell::quoted(run),
            PATIENCE.as_secs(),
            keeping(&self.login)
        );
        let failed = |error| self.failed("the agent", error);
        let mut channel = self.session.channel_session().map_err(failed)?;
        channel.exec(&self.as_root(&command)).map_err(failed)?;
        Ok(channel)
    }

    /// Undoes what is left there, by the newest agent that was brought; `None` if there is none.
    pub fn heal(&self) -> Result<Option<String>> {
        let (base, bin) = (quoted(&self.login.dir), quoted(&bin(&self.login)));
        let newest = format!("ls -t {bin}/*-shakedown-agent 2>/dev/null | head -n 1");
        let agent = self.run_well(&self.script(&newest), &[])?;
        if agent.is_empty() {
            return Ok(None);
        }
        // It waits for agents to end what they started.
        self.session.set_timeout(HEAL.as_millis() as u32);
        let (agent, keeping) = (shell::quoted(&agent), keeping(&self.login));
        let heal = self.as_root(&format!("{agent} heal --base {base}{keeping}"));
        self.output("not healed", self.run(&heal)?).map(Some)
    }
}

/// What the agent is told of the programs that were brought.
fn keeping(login: &Login) -> &'static str {
    match login.keep_program {
        true => " --keep-programs",
        false => "",
    }
}

pub(super) fn bin(login: &Login) -> PathBuf {
    login.dir.join("bin")
}

fn quoted(path: &Path) -> String {
    shell::quoted(&path.display().to_string())
}

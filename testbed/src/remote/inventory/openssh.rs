//! The command line of the user's own `ssh` for one host, and the options that it resolves to.

use super::destination::Destination;
use super::{Fields, HostKeys};
use crate::memory_file::MemoryFile;
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use text::shell;

/// The options that do not keep the built-in client from logging in, if a configuration sets them. Distributions set several of them.
const IRRELEVANT_OPTIONS: [&str; 11] = [
    "addkeystoagent",
    "ciphers",
    "forwardagent",
    "gssapiauthentication",
    "hashknownhosts",
    "kexalgorithms",
    "loglevel",
    "macs",
    "sendenv",
    "serveralivecountmax",
    "serveraliveinterval",
];

#[derive(Clone, Debug)]
pub struct OpenSsh {
    host: String,
    /// What the inventory says about the host, as arguments. They take precedence over any configuration.
    arguments: Vec<String>,
    /// The configuration that replaces the user's own. It is a copy, because the original may have an encoding that ssh does not read.
    config: Option<Arc<MemoryFile>>,
}

/// The output of `ssh -G`, which has a keyword in lower case and a value in each line.
pub(super) struct Options(String);

impl Options {
    pub fn get(&self, keyword: &str) -> Option<&str> {
        let mut lines = self.0.lines();
        lines.find_map(|line| line.strip_prefix(keyword)?.strip_prefix(' '))
    }

    fn relevant(&self) -> impl Iterator<Item = &str> {
        self.0.lines().filter(|line| {
            let keyword = line.split(' ').next().unwrap_or_default();
            !IRRELEVANT_OPTIONS.contains(&keyword)
        })
    }
}

impl OpenSsh {
    pub(super) fn new(fields: &Fields, config: Option<Arc<MemoryFile>>) -> Self {
        // The hops of `-J` would get neither the user nor the key of the inventory, so each is a command with the previous one as its proxy.
        let mut proxy = None;
        for hop in fields.hops().filter_map(Destination::parse) {
            let jump = Fields {
                user: hop.user.map(str::to_owned).or(fields.user.clone()),
                port: hop.port,
                ..fields.clone()
            };
            let arguments = arguments(&jump, proxy);
            let command = shell::command(arguments.iter().map(String::as_str));
            proxy = Some(format!(
                "ssh -o BatchMode=yes {} -W '[%h]:%p' {}",
                literal(&command),
                hop.host
            ));
        }
        Self {
            host: fields.host.clone().unwrap_or_default(),
            arguments: arguments(fields, proxy),
            config,
        }
    }

    /// Returns `ssh FLAGS ... HOST`, to which a remote command can be added.
    pub(crate) fn command(&self, flags: &[&str]) -> Command {
        let mut command = Command::new("ssh");
        if let Some(config) = &self.config {
            command.arg("-F").arg(config.path());
        }
        command.args(flags).args(&self.arguments);
        command.args(["--", &self.host]).stdin(Stdio::null());
        command
    }

    /// Returns the options that ssh would use, or `None` if it is not installed. It connects to nothing.
    pub(super) fn options(&self) -> Result<Option<Options>, String> {
        self.print_options(&["-GT"])
    }

    /// Returns whether a configuration has added anything to these options that may affect a login.
    pub(super) fn is_configured(&self, options: &Options) -> Result<bool, String> {
        let unconfigured = self.print_options(&["-GT", "-F", "/dev/null"])?;
        Ok(unconfigured.is_some_and(|other| other.relevant().ne(options.relevant())))
    }

    fn print_options(&self, flags: &[&str]) -> Result<Option<Options>, String> {
        match self.command(flags).output() {
            Ok(output) if output.status.success() => {
                let printed = String::from_utf8_lossy(&output.stdout);
                Ok(Some(Options(printed.into_owned())))
            }
            Ok(output) => {
                let errors = String::from_utf8_lossy(&output.stderr);
                let first = errors.lines().next().unwrap_or_default();
                Err(format!("ssh -G: {}", first.trim()))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!("cannot run ssh: {error}")),
        }
    }
}

fn arguments(fields: &Fields, proxy: Option<String>) -> Vec<String> {
    let file = |path: &Path| format!("\"{}\"", literal(&path.display().to_string()));
    let checking = fields.host_keys.map(|policy| match policy {
        HostKeys::Strict => "yes",
        HostKeys::AcceptNew => "accept-new",
        HostKeys::Ignore => "no",
    });
    let known_hosts = if fields.host_keys == Some(HostKeys::Ignore) {
        Some(Path::new("/dev/null"))
    } else {
        fields.known_hosts.as_deref()
    };
    let user = fields
        .user
        .iter()
        .flat_map(|user| ["-l".into(), user.clone()]);
    let options = [
        ("Port", fields.port.map(|port| port.to_string())),
        ("IdentityFile", fields.key.as_deref().map(file)),
        // A server allows only a few attempts, which the other keys of an agent could use up.
        ("IdentitiesOnly", fields.key.as_ref().map(|_| "yes".into())),
        ("StrictHostKeyChecking", checking.map(str::to_owned)),
        ("UserKnownHostsFile", known_hosts.map(file)),
        ("ProxyCommand", proxy),
    ];
    let options = options
        .into_iter()
        .filter_map(|(keyword, value)| Some(["-o".into(), format!("{keyword}={}", value?)]));
    user.chain(options.flatten()).collect()
}

/// Escapes the character that begins the tokens of ssh_config(5).
fn literal(text: &str) -> String {
    text.replace('%', "%%")
}

//! Detects this machine's capabilities, explains how to get missing ones, and chooses an environment accordingly.
//!
//! Nothing is inferred from versions or settings: each capability is tested in a short-lived child process. Settings
//! are read only to explain a failure.

mod attempts;
mod child;

pub use crate::environments::EnvironmentKind;

use crate::environments::{self, Description};
use crate::{Error, Result, netns};
use nix::unistd::geteuid;
use serde::{Deserialize, Serialize};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ability {
    Root,
    UserNamespaces,
    NetworkNamespaces,
    ProcMount,
    VirtualLinks,
    PacketSockets,
    LoopbackAddresses,
    FaultyDisks,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    Works,
    Missing,
}

/// The result of testing one capability of this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capability {
    pub ability: Ability,
    pub status: Status,
    /// The outcome of the test, or its error.
    pub reason: String,
    /// How to get the capability, if it is missing and something needs it.
    pub remedy: Option<String>,
}

/// The chosen environment, and the reason for the choice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    /// `netns`, `loopback`, `ssh` or `vagrant`.
    pub name: String,
    pub why: String,
}

/// Tests all capabilities. Blocks for a few milliseconds.
pub fn examine() -> Vec<Capability> {
    vec![
        root(),
        capability(Ability::UserNamespaces, attempts::user_namespace()),
        capability(Ability::NetworkNamespaces, attempts::namespaces()),
        capability(Ability::ProcMount, attempts::proc_mount()),
        capability(Ability::VirtualLinks, attempts::veth()),
        capability(Ability::PacketSockets, attempts::packet_socket()),
        capability(Ability::LoopbackAddresses, loopback_address()),
        capability(Ability::FaultyDisks, faulty_disks()),
    ]
}

/// Chooses an environment. An error names what the requested one is missing and how to get it.
pub fn choose(requested: EnvironmentKind) -> Result<Choice> {
    // This machine's capabilities matter only if the nodes run on it.
    if netns::is_inside() || requested.is_remote() {
        return decide(requested, &[]);
    }
    decide(requested, &examine())
}

/// Chooses an environment from test results. A capability that is not listed counts as working.
fn decide(requested: EnvironmentKind, capabilities: &[Capability]) -> Result<Choice> {
    let Some(candidate) = requested.description() else {
        return choose_automatically(capabilities);
    };
    match missing_for(candidate, capabilities) {
        None => Ok(Choice {
            name: candidate.name.to_owned(),
            why: "requested".into(),
        }),
        Some(missing) => Err(Error::Unsupported(missing.to_string())),
    }
}

/// Chooses the first local environment that works, and explains why the preferred one does not.
fn choose_automatically(capabilities: &[Capability]) -> Result<Choice> {
    let mut why = "it is the preferred environment, and it works here".to_owned();
    let mut last = None;
    for candidate in environments::ALL
        .iter()
        .filter(|candidate| !candidate.elsewhere)
    {
        let name = candidate.name;
        match missing_for(candidate, capabilities) {
            None => {
                let name = name.to_owned();
                return Ok(Choice { name, why });
            }
            Some(missing) => {
                why = format!("{name} does not work here: {missing}");
                last = Some(missing);
            }
        }
    }
    Err(Error::Unsupported(
        last.map_or(String::new(), Capability::to_string),
    ))
}

fn missing_for<'a>(
    candidate: &Description,
    capabilities: &'a [Capability],
) -> Option<&'a Capability> {
    capabilities.iter().find(|capabilities| {
        capabilities.status == Status::Missing && candidate.needs.contains(&capabilities.ability)
    })
}

fn root() -> Capability {
    let uid = geteuid();
    let (status, reason) = if uid.is_root() {
        (Status::Works, "running as root".to_owned())
    } else {
        (Status::Missing, format!("running as user {uid}"))
    };
    Capability {
        ability: Ability::Root,
        status,
        reason,
        remedy: None,
    }
}

fn capability(ability: Ability, outcome: std::io::Result<()>) -> Capability {
    match outcome {
        Ok(()) => Capability {
            ability,
            status: Status::Works,
            reason: "tested".into(),
            remedy: None,
        },
        Err(error) => Capability {
            ability,
            status: Status::Missing,
            reason: error.to_string(),
            remedy: Some(remedy(ability)),
        },
    }
}

fn loopback_address() -> std::io::Result<()> {
    std::net::TcpListener::bind("127.64.0.1:0").map(drop)
}

fn faulty_disks() -> std::io::Result<()> {
    crate::disk::unavailable().map_or(Ok(()), |why| Err(std::io::Error::other(why)))
}

fn remedy(ability: Ability) -> String {
    const CONTAINER: &str = "in a container, give it --privileged or \
        --security-opt seccomp=unconfined --security-opt apparmor=unconfined";
    match ability {
        Ability::Root => "not needed where user namespaces work".into(),
        Ability::UserNamespaces | Ability::NetworkNamespaces => match forbidding_setting() {
            Some((APPARMOR_SETTING, _)) => apparmor_remedy(&std::env::current_exe().unwrap_or_else(|_| "/path/to/shakedown".into())),
            Some((setting, value)) => {
                format!("as root: sysctl -w {setting}={value}; or run as root")
            }
            None => format!("run as root; {CONTAINER}"),
        },
        Ability::ProcMount => "parts of /proc are hidden, as in a container: give the container --security-opt systempaths=unconfined, or --privileged"
            .into(),
        Ability::VirtualLinks => "a kernel with CONFIG_VETH (as root: modprobe veth)".into(),
        Ability::PacketSockets => {
            format!("a kernel with CONFIG_PACKET (as root: modprobe af_packet); {CONTAINER}")
        }
        Ability::LoopbackAddresses => {
            "bring up the interface lo (as root: ip link set lo up)".into()
        }
        Ability::FaultyDisks => "`explore` and disk faults need it. As root: modprobe fuse; groupadd -f fuse; usermod -aG fuse USER; \
             echo 'KERNEL==\"fuse\", GROUP=\"fuse\", MODE=\"0660\"' > /etc/udev/rules.d/99-fuse.rules; udevadm trigger; \
             then log in again. A container needs --device /dev/fuse"
            .into(),
    }
}

const APPARMOR_SETTING: &str = "kernel.apparmor_restrict_unprivileged_userns";

/// Returns the commands that let only this program create user namespaces, also after a reboot.
fn apparmor_remedy(program: &std::path::Path) -> String {
    const FILE: &str = "/etc/apparmor.d/shakedown";
    let profile =
        format!("abi <abi/4.0>, profile shakedown {program:?} flags=(unconfined) {{ userns, }}");
    let echo = text::shell::command(["echo", &profile]);
    format!(
        "AppArmor needs a profile for this program. As root: {echo} > {FILE}; apparmor_parser -r {FILE}"
    )
}

/// Returns a sysctl setting that forbids user namespaces on this machine, and the value that allows them.
fn forbidding_setting() -> Option<(&'static str, &'static str)> {
    [
        ("user.max_user_namespaces", "0", "15000"),
        ("user.max_net_namespaces", "0", "15000"),
        ("kernel.unprivileged_userns_clone", "0", "1"),
        (APPARMOR_SETTING, "1", "0"),
    ]
    .into_iter()
    .find(|(setting, forbidding, _)| {
        let path = format!("/proc/sys/{}", setting.replace('.', "/"));
        std::fs::read_to_string(path).is_ok_and(|value| value.trim() == *forbidding)
    })
    .map(|(setting, _, allowing)| (setting, allowing))
}

impl fmt::Display for Ability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Root => "root",
            Self::UserNamespaces => "user-namespaces",
            Self::NetworkNamespaces => "network-namespaces",
            Self::ProcMount => "proc-mount",
            Self::VirtualLinks => "virtual-links",
            Self::PacketSockets => "packet-sockets",
            Self::LoopbackAddresses => "loopback-addresses",
            Self::FaultyDisks => "faulty-disks",
        })
    }
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.ability, self.reason)?;
        match &self.remedy {
            Some(remedy) => write!(f, " ({remedy})"),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing(ability: Ability) -> Capability {
        capability(ability, Err(std::io::Error::from_raw_os_error(1)))
    }

    #[test]
    fn auto_prefers_netns_and_falls_back_with_the_reason() {
        assert_eq!(decide(EnvironmentKind::Auto, &[]).unwrap().name, "netns");
        let fallback = decide(EnvironmentKind::Auto, &[missing(Ability::ProcMount)]).unwrap();
        assert_eq!(fallback.name, "loopback");
        assert!(
            fallback.why.contains("proc-mount: Operation not permitted"),
            "{fallback:?}"
        );
    }

    #[test]
    fn user_namespaces_alone_are_not_needed_by_root() {
        let capabilities = [missing(Ability::UserNamespaces)];
        assert_eq!(
            decide(EnvironmentKind::Auto, &capabilities).unwrap().name,
            "netns"
        );
    }

    #[test]
    fn a_requested_environment_that_does_not_work_is_refused_with_the_remedy() {
        let capabilities = [missing(Ability::PacketSockets)];
        let error = decide(EnvironmentKind::Netns, &capabilities)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("packet-sockets") && error.contains("CONFIG_PACKET"),
            "{error}"
        );
        assert_eq!(
            decide(EnvironmentKind::Loopback, &capabilities)
                .unwrap()
                .name,
            "loopback"
        );
    }

    #[test]
    fn examining_changes_nothing_for_the_caller() {
        let namespaces = || {
            ["net", "user", "mnt", "uts", "pid_for_children"]
                .map(|kind| std::fs::read_link(format!("/proc/thread-self/ns/{kind}")).unwrap())
        };
        let before = namespaces();
        let capabilities = examine();
        assert_eq!(namespaces(), before);
        assert_eq!(capabilities.len(), 8);
        for capability in capabilities {
            println!("{capability}");
        }
    }

    #[test]
    fn an_unknown_environment_is_rejected_with_the_known_ones() {
        let error = "docker".parse::<EnvironmentKind>().unwrap_err().to_string();
        assert!(
            error.contains("auto, netns, loopback, ssh, vagrant"),
            "{error}"
        );
    }
}

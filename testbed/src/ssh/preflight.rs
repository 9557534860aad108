//! Checks that a machine meets all requirements before anything is changed on it.

use super::builds::BuildTarget;
use super::session::{Shell, host_label};
use super::{SshRun, base_dir, build};
use crate::remote::inventory::{Login, Machine};
use crate::remote::requirements::{Requirements, pattern, set_path};
use crate::{Error, Result};
use std::net::IpAddr;
use std::time::UNIX_EPOCH;
use text::shell;

/// Minimum free space, for the programs, logs and data of a short run.
const MIN_FREE_BYTES: u64 = 512 << 20;
/// Maximum clock offset. Beyond it, times are not comparable across machines, and certificates and leases break.
const MAX_CLOCK_OFFSET_S: i64 = 60;

/// The properties of a machine that the check has found.
pub(super) struct MachineInfo {
    /// The port that sshd listens on, which may differ from the one that was dialled.
    pub ssh_port: u16,
    /// The CPU architecture, as `uname -m` prints it.
    pub arch: String,
    /// The address at which the login arrived, and those that may have been dialled. They differ if the network translates addresses.
    pub own_address: Option<IpAddr>,
    pub dialled: Vec<IpAddr>,
    /// The address from which the login came.
    pub client_address: Option<IpAddr>,
}

/// Checks a machine. An error names the machine and the remedy. Blocks.
pub(super) fn check(
    machine: &Machine,
    plan: &SshRun,
    required: &Requirements,
) -> Result<MachineInfo> {
    let (shell, login) = (Shell::open(machine)?, &machine.login);
    let outcome = shell.run("uname -sm; echo $SSH_CONNECTION")?;
    let mut lines = outcome.output.lines();
    let arch = linux_arch(login, lines.next().unwrap_or_default().trim())?;
    if let Some(other) = required
        .architecture
        .as_ref()
        .filter(|other| **other != arch)
    {
        let what = format!("it runs Linux on {arch}, but the image is built for {other}");
        return Err(requirement_error(
            login,
            &what,
            "name the image for that architecture by its digest, or use an archive of it",
        ));
    }
    for program in plan.programs.iter().chain([&plan.agent]) {
        build(login, &BuildTarget::for_arch(&arch), program)?;
    }
    // The fields are the client's address and port, and the server's address and port.
    let connection = Vec::from_iter(lines.next().unwrap_or_default().split_whitespace());
    let address = |field: usize| {
        Some(
            connection
                .get(field)?
                .parse::<IpAddr>()
                .ok()?
                .to_canonical(),
        )
    };
    let machine_info = MachineInfo {
        ssh_port: connection
            .get(3)
            .and_then(|port| port.parse().ok())
            .unwrap_or(login.port),
        arch,
        own_address: address(2),
        client_address: address(0),
        dialled: shell.dialled(),
    };
    if login.sudo {
        let outcome = shell.run("sudo -n true")?;
        if outcome.status != 0 {
            return Err(requirement_error(
                login,
                &format!(
                    "{} cannot use sudo without a password ({})",
                    login.user,
                    outcome.errors.trim()
                ),
                &format!(
                    "as root there: echo '{} ALL=(ALL) NOPASSWD:ALL' > /etc/sudoers.d/shakedown; or log in as root (user: root)",
                    login.user
                ),
            ));
        }
    }
    let mut inspection = inspect(&shell, required)?;
    let lacks_store =
        !inspection.missing.is_empty() || (!required.one_of.is_empty() && !inspection.found_one);
    // Vagrant's machines exist for the tests. On any other, the error has the command instead.
    if let Some(packages) = &required.packages
        && lacks_store
        && plan.name == "vagrant"
    {
        (plan.report)(&format!("{}: installing {packages}", host_label(login)));
        shell.install(packages)?;
        inspection = inspect(&shell, required)?;
    }
    validate(login, &inspection, required, now_s())?;
    Ok(machine_info)
}

fn inspect(shell: &Shell, required: &Requirements) -> Result<Inspection> {
    let outcome = shell.run(&shell.script(&inspection_script(&shell.login, required)))?;
    Inspection::parse(&outcome.output).ok_or_else(|| {
        let outcome = format!("{} {}", outcome.output.trim(), outcome.errors.trim());
        shell.failed("cannot parse the output of the preflight check", outcome)
    })
}

/// Returns a script that prints the machine's properties as `name value` lines.
fn inspection_script(login: &Login, required: &Requirements) -> String {
    let path = set_path(&required.paths);
    let installed = shell::command(required.installed.iter().map(String::as_str));
    let one_of = Vec::from_iter(required.one_of.iter().map(|path| pattern(path))).join(" ");
    let namespaces = if required.user_namespaces {
        "! command -v unshare > /dev/null || unshare --user true || echo no user_namespaces"
    } else {
        ""
    };
    let dir = shell::quoted(&login.dir.display().to_string());
    let obstacle = base_dir::obstacle(&login.dir);
    // The directory may not exist yet, so use the file system of its nearest existing ancestor.
    format!(
        "{path}echo uid $(id -u); d={dir}; \
         [ ! -e {dir} ] || echo owner $(stat -c '%u %a' {dir}); \
         {obstacle} | sed 's/^/obstacle /'; \
         while [ ! -d \"$d\" ]; do d=$(dirname \"$d\"); done; \
         echo free_kib $(df -Pk \"$d\" | awk 'NR==2 {{print $4}}'); echo clock $(date +%s); \
         for p in nft ip unshare gzip sha256sum mktemp {installed}; do \
         case $p in /*) [ -e \"$p\" ] ;; *) command -v \"$p\" > /dev/null ;; esac || echo missing \"$p\"; done; \
         for p in {one_of}; do [ ! -e \"$p\" ] || echo found one; done; {namespaces}"
    )
}

#[derive(Debug, Default, PartialEq)]
struct Inspection {
    uid: u32,
    free_bytes: u64,
    clock_s: i64,
    /// Owner and mode of the base directory, if it exists.
    owner: Option<String>,
    /// An entry of the base directory that shakedown has not created.
    obstacle: Option<String>,
    missing: Vec<String>,
    no_user_namespaces: bool,
    found_one: bool,
}

impl Inspection {
    fn parse(text: &str) -> Option<Self> {
        let mut inspection = Self::default();
        let mut required_fields = 0;
        for line in text.lines() {
            let (name, value) = line.split_once(' ')?;
            match name {
                "uid" => inspection.uid = value.parse().ok()?,
                "free_kib" => inspection.free_bytes = value.parse::<u64>().ok()? << 10,
                "clock" => inspection.clock_s = value.parse().ok()?,
                "owner" => inspection.owner = Some(value.to_owned()),
                "obstacle" => inspection.obstacle = Some(value.to_owned()),
                "found" => inspection.found_one = true,
                "no" => inspection.no_user_namespaces = true,
                "missing" => inspection.missing.push(value.to_owned()),
                _ => return None,
            }
            required_fields += usize::from(["uid", "free_kib", "clock"].contains(&name));
        }
        (required_fields == 3).then_some(inspection)
    }
}

fn validate(
    login: &Login,
    inspection: &Inspection,
    required: &Requirements,
    now_s: i64,
) -> Result<()> {
    let mut problems = Vec::new();
    let mut refuse = |what: &str, remedy: &str| {
        problems.push(requirement_error(login, what, remedy).to_string())
    };
    if inspection.uid != 0 {
        refuse(
            &format!("commands run as user {} there, not as root", inspection.uid),
            "set `sudo: true` or `user: root` in the inventory",
        );
    }
    if let Some(owner) = &inspection.owner
        && !only_root_can_write(owner)
    {
        refuse(
            &format!(
                "{} is writable by users other than root (user and mode {owner}), but its content is run as root",
                login.dir.display()
            ),
            "set `dir` in the inventory to a new directory that only root can modify",
        );
    }
    if !inspection.missing.is_empty() {
        let package = |program: &String| match program.as_str() {
            "nft" => Some("nftables"),
            "ip" => Some("iproute2"),
            "unshare" | "setpriv" => Some("util-linux"),
            "gzip" => Some("gzip"),
            "sha256sum" | "mktemp" => Some("coreutils"),
            _ => required.packages.as_deref(),
        };
        let packages =
            std::collections::BTreeSet::from_iter(inspection.missing.iter().filter_map(package));
        let mut remedies = Vec::new();
        if !packages.is_empty() {
            remedies.push(format!(
                "as root there: apt-get install {}",
                Vec::from_iter(packages).join(" ")
            ));
        }
        if inspection
            .missing
            .iter()
            .any(|program| package(program).is_none())
        {
            remedies.push("install the store there, or let its description name an `image`".into());
        }
        let what = format!("it has no {}", inspection.missing.join(", "));
        refuse(&what, &remedies.join("; "));
    }
    if !required.one_of.is_empty() && !inspection.found_one {
        let what = format!("it has no {}", required.one_of.join(" or "));
        refuse(
            &what,
            &format!("install the store there{}", required.one_of_remedy),
        );
    }
    if inspection.no_user_namespaces {
        let remedy = "as root there: sysctl user.max_user_namespaces=1000";
        refuse(
            "it has no user namespaces, in which this store runs as an ordinary user",
            remedy,
        );
    }
    let needed = MIN_FREE_BYTES + required.bytes;
    if inspection.free_bytes < needed {
        refuse(
            &format!(
                "{} MiB are free for {}, but {} are needed",
                inspection.free_bytes >> 20,
                login.dir.display(),
                needed >> 20
            ),
            "free some space, or set `dir` in the inventory to another directory",
        );
    }
    let clock_offset_s = inspection.clock_s - now_s;
    if clock_offset_s.abs() > MAX_CLOCK_OFFSET_S {
        refuse(
            &format!(
                "its clock is {} s {} this one",
                clock_offset_s.abs(),
                if clock_offset_s > 0 {
                    "ahead of"
                } else {
                    "behind"
                }
            ),
            "set it: timedatectl set-ntp true, or as root: date -s @$(date +%s) with the right time",
        );
    }
    if let Some(name) = &inspection.obstacle {
        let refusal = base_dir::refusal(&login.dir, name);
        problems.push(format!("{}: {refusal}", host_label(login)));
    }
    if problems.is_empty() {
        Ok(())
    } else {
        Err(Error::Unsupported(problems.join("\n")))
    }
}

/// Returns whether the owner is root and no other user may write.
fn only_root_can_write(owner: &str) -> bool {
    let mode = owner
        .strip_prefix("0 ")
        .and_then(|mode| u32::from_str_radix(mode, 8).ok());
    mode.is_some_and(|mode| mode & 0o022 == 0)
}

fn requirement_error(login: &Login, what: &str, remedy: &str) -> Error {
    Error::Unsupported(format!("{}: {what}; {remedy}", host_label(login)))
}

/// Parses the CPU architecture from the output of `uname -sm`.
fn linux_arch(login: &Login, kind: &str) -> Result<String> {
    let arch = kind.strip_prefix("Linux ").map(str::to_owned);
    let other = || {
        let what = format!("it runs {kind}, but shakedown's programs require Linux");
        requirement_error(login, &what, "use a machine with Linux")
    };
    arch.ok_or_else(other)
}

fn now_s() -> i64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as i64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::inventory::{Home, read_machines};

    fn login() -> Login {
        let home = Home {
            user: "me".into(),
            directory: "/home/me".into(),
        };
        read_machines("hosts: [me@a.example]", "hosts.yaml", &home, 1)
            .unwrap()
            .remove(0)
            .login
    }

    fn refused(text: &str) -> String {
        let inspection = Inspection::parse(text).unwrap();
        validate(&login(), &inspection, &Requirements::default(), 1_000_000)
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn a_missing_requirement_is_reported_with_its_machine_and_a_remedy() {
        let good = "uid 0\nfree_kib 1000000\nclock 1000003\n";
        validate(
            &login(),
            &Inspection::parse(good).unwrap(),
            &Requirements::default(),
            1_000_000,
        )
        .unwrap();
        let error = refused(&format!("{good}missing nft\n"));
        assert!(
            error.starts_with("n1 (me@a.example:22): it has no nft; "),
            "{error}"
        );
        assert!(error.ends_with("apt-get install nftables"), "{error}");
        let error = refused("uid 0\nfree_kib 12288\nclock 1000000\n");
        assert!(
            error.contains("12 MiB are free for /var/lib/shakedown,"),
            "{error}"
        );
        let error = refused("uid 0\nfree_kib 1000000\nclock 1003600\n");
        assert!(
            error.contains("3600 s ahead of this one; set it"),
            "{error}"
        );
        let error = refused("uid 1000\nfree_kib 1000000\nclock 1000000\n");
        assert!(error.contains("user 1000"), "{error}");
        let error = refused("uid 0\nowner 1000 755\nfree_kib 1000000\nclock 1000000\n");
        assert!(
            error.contains("/var/lib/shakedown is writable by users other than root"),
            "{error}"
        );
        assert!(
            only_root_can_write("0 755")
                && only_root_can_write("0 700")
                && !only_root_can_write("0 1777")
        );
        assert_eq!(Inspection::parse("uid 0\n"), None);
    }

    #[test]
    fn the_inspection_script_runs_in_a_shell() {
        let directory = tempfile::tempdir().unwrap();
        for (version, program) in [("9", "old"), ("15", "new")] {
            let bin = directory.path().join("a b").join(version);
            std::fs::create_dir_all(&bin).unwrap();
            std::os::unix::fs::symlink("/bin/sh", bin.join(program)).unwrap();
        }
        let required = Requirements {
            installed: ["old", "new", "/etc/passwd", "/no/it's.jar"]
                .map(String::from)
                .into(),
            paths: vec![format!("{}/a b/*", directory.path().display())],
            one_of: vec!["/none/*".into(), "/etc/passwd*".into()],
            bytes: 1 << 60,
            ..Requirements::default()
        };
        let output = std::process::Command::new("sh")
            .args(["-c", &inspection_script(&login(), &required)])
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let inspection = Inspection::parse(&text).unwrap_or_else(|| panic!("{text}"));
        assert!(inspection.free_bytes > 0 && (inspection.clock_s - now_s()).abs() < 10);
        let all = validate(&login(), &inspection, &required, now_s())
            .unwrap_err()
            .to_string();
        assert!(
            all.contains(" /no/it's.jar, old; ")
                && all.contains("MiB are free")
                && !all.contains("passwd"),
            "{all}"
        );
    }
}

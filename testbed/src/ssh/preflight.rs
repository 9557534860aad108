//! What a machine must have, looked at before anything is changed on it.

use super::builds::Needs;
use super::session::{Shell, place};
use super::{SshRun, build};
use crate::remote::inventory::Login;
use crate::remote::requirements::{Requirements, pattern, set_path};
use crate::{Error, Result};
use std::time::UNIX_EPOCH;
use text::shell;

/// Programs, logs and the data of a short run.
const FREE_LEAST: u64 = 512 << 20;
/// Timings don't compare across machines, and certificates and leases go wrong, where clocks are as far apart.
const CLOCK_MOST_S: i64 = 60;

/// What is known of a machine after a look at it.
pub(super) struct Seen {
    /// The port of ssh there, which need not be the one that was dialled.
    pub ssh_port: u16,
    /// As `uname -m` says.
    pub processor: String,
}

/// Looks at a machine; an error names it and says what to do. Blocks.
pub(super) fn look(login: &Login, plan: &SshRun, required: &Requirements) -> Result<Seen> {
    let shell = Shell::open(login)?;
    let said = shell.run("uname -sm; echo $SSH_CONNECTION")?;
    let mut lines = said.output.lines();
    let processor = processor(login, lines.next().unwrap_or_default().trim())?;
    if let Some(other) = required
        .processor
        .as_ref()
        .filter(|other| **other != processor)
    {
        let what = format!("it is a Linux {processor}, and the image is made for {other}");
        return Err(lacks(
            login,
            &what,
            "name the image for that processor by its digest, or an archive of it",
        ));
    }
    for program in plan.programs.iter().chain([&plan.agent]) {
        build(login, &Needs::of(&processor), program)?;
    }
    // Client and its port, server and its port.
    let port = lines
        .next()
        .and_then(|line| line.split(' ').nth(3)?.trim().parse().ok());
    let seen = Seen {
        ssh_port: port.unwrap_or(login.port),
        processor,
    };
    if login.sudo {
        let said = shell.run("sudo -n true")?;
        if said.status != 0 {
            return Err(lacks(
                login,
                &format!(
                    "sudo does not let {} be root without a password ({})",
                    login.user,
                    said.errors.trim()
                ),
                &format!(
                    "as root there: echo '{} ALL=(ALL) NOPASSWD:ALL' > /etc/sudoers.d/shakedown; or log in as root (user: root)",
                    login.user
                ),
            ));
        }
    }
    let said = shell.run(&shell.script(&questions(login, required)))?;
    let answers = Answers::parse(&said.output).ok_or_else(|| {
        let said = format!("{} {}", said.output.trim(), said.errors.trim());
        shell.failed("it does not say what it has", said)
    })?;
    judge(login, &answers, required, now_s())?;
    Ok(seen)
}

/// What is asked, as a script of lines `name value`.
fn questions(login: &Login, required: &Requirements) -> String {
    let path = set_path(&required.paths);
    let installed = shell::command(required.installed.iter().map(String::as_str));
    let one_of = Vec::from_iter(required.one_of.iter().map(|path| pattern(path))).join(" ");
    let namespaces = match required.user_namespaces {
        true => {
            "! command -v unshare > /dev/null || unshare --user true || echo no user_namespaces"
        }
        false => "",
    };
    let dir = shell::quoted(&login.dir.display().to_string());
    // The folder may not exist yet: the nearest that does has the file system.
    format!(
        "{path}echo uid $(id -u); d={dir}; \
         [ ! -e {dir} ] || echo owner $(stat -c '%u %a' {dir}); \
         while [ ! -d \"$d\" ]; do d=$(dirname \"$d\"); done; \
         echo free_kib $(df -Pk \"$d\" | awk 'NR==2 {{print $4}}'); echo clock $(date +%s); \
         for p in nft ip unshare gzip sha256sum mktemp {installed}; do \
         case $p in /*) [ -e \"$p\" ] ;; *) command -v \"$p\" > /dev/null ;; esac || echo missing \"$p\"; done; \
         for p in {one_of}; do [ ! -e \"$p\" ] || echo found one; done; {namespaces}"
    )
}

#[derive(Debug, Default, PartialEq)]
struct Answers {
    uid: u32,
    free_bytes: u64,
    clock_s: i64,
    /// Of our folder, if it is there: user and mode.
    owner: Option<String>,
    missing: Vec<String>,
    no_user_namespaces: bool,
    found_one: bool,
}

impl Answers {
    fn parse(text: &str) -> Option<Self> {
        let mut answers = Self::default();
        let mut known = 0;
        for line in text.lines() {
            let (name, value) = line.split_once(' ')?;
            match name {
                "uid" => answers.uid = value.parse().ok()?,
                "free_kib" => answers.free_bytes = value.parse::<u64>().ok()? << 10,
                "clock" => answers.clock_s = value.parse().ok()?,
                "owner" => answers.owner = Some(value.to_owned()),
                "found" => answers.found_one = true,
                "no" => answers.no_user_namespaces = true,
                "missing" => answers.missing.push(value.to_owned()),
                _ => return None,
            }
            known += usize::from(["uid", "free_kib", "clock"].contains(&name));
        }
        (known == 3).then_some(answers)
    }
}

fn judge(login: &Login, answers: &Answers, required: &Requirements, now_s: i64) -> Result<()> {
    let mut problems = Vec::new();
    let mut refuse =
        |what: &str, remedy: &str| problems.push(lacks(login, what, remedy).to_string());
    if answers.uid != 0 {
        refuse(
            &format!("commands run as user {} there, not as root", answers.uid),
            "sudo: true in the inventory, or user: root",
        );
    }
    if let Some(owner) = &answers.owner
        && !is_root_s_own(owner)
    {
        refuse(
            &format!(
                "{} is not root's alone (user and mode {owner}), and what lies there is run as root",
                login.dir.display()
            ),
            "name a folder as `dir` in the inventory that only root can change",
        );
    }
    if !answers.missing.is_empty() {
        let package = |program: &String| match program.as_str() {
            "nft" => Some("nftables"),
            "ip" => Some("iproute2"),
            "unshare" | "setpriv" => Some("util-linux"),
            "gzip" => Some("gzip"),
            "sha256sum" | "mktemp" => Some("coreutils"),
            _ => required.packages.as_deref(),
        };
        let packages =
            std::collections::BTreeSet::from_iter(answers.missing.iter().filter_map(package));
        let mut remedies = Vec::new();
        if !packages.is_empty() {
            remedies.push(format!(
                "as root there: apt-get install {}",
                Vec::from_iter(packages).join(" ")
            ));
        }
        if answers
            .missing
            .iter()
            .any(|program| package(program).is_none())
        {
            remedies.push("install the store there, or let its description name an `image`".into());
        }
        let what = format!("it has no {}", answers.missing.join(", "));
        refuse(&what, &remedies.join("; "));
    }
    if !required.one_of.is_empty() && !answers.found_one {
        let what = format!("it has no {}", required.one_of.join(" or "));
        refuse(
            &what,
            &format!("install the store there{}", required.one_of_remedy),
        );
    }
    if answers.no_user_namespaces {
        let remedy = "as root there: sysctl user.max_user_namespaces=1000";
        refuse(
            "it has no user namespaces, in which this store runs as an ordinary user",
            remedy,
        );
    }
    let needed = FREE_LEAST + required.bytes;
    if answers.free_bytes < needed {
        refuse(
            &format!(
                "{} MiB are free where {} is, and {} are needed",
                answers.free_bytes >> 20,
                login.dir.display(),
                needed >> 20
            ),
            "make room, or name another folder as `dir` in the inventory",
        );
    }
    let ahead = answers.clock_s - now_s;
    if ahead.abs() > CLOCK_MOST_S {
        refuse(
            &format!(
                "its clock is {} s {} this one",
                ahead.abs(),
                if ahead > 0 { "ahead of" } else { "behind" }
            ),
            "set it: timedatectl set-ntp true, or as root: date -s @$(date +%s) with the right time",
        );
    }
    match problems.is_empty() {
        true => Ok(()),
        false => Err(Error::Unsupported(problems.join("\n"))),
    }
}

/// User 0, and nobody else may write.
fn is_root_s_own(owner: &str) -> bool {
    let mode = owner
        .strip_prefix("0 ")
        .and_then(|mode| u32::from_str_radix(mode, 8).ok());
    mode.is_some_and(|mode| mode & 0o022 == 0)
}

fn lacks(login: &Login, what: &str, remedy: &str) -> Error {
    Error::Unsupported(format!("{}: {what}; {remedy}", place(login)))
}

/// From what `uname -sm` prints.
fn processor(login: &Login, kind: &str) -> Result<String> {
    let processor = kind.strip_prefix("Linux ").map(str::to_owned);
    let other = || {
        let what = format!("it is a {kind}, and programs for Linux are brought there");
        lacks(login, &what, "take a machine with Linux")
    };
    processor.ok_or_else(other)
}

fn now_s() -> i64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_secs() as i64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::remote::inventory::{Home, parse};

    fn login() -> Login {
        let home = Home {
            user: "me".into(),
            folder: "/home/me".into(),
        };
        parse("hosts: [{host: a.example}]", "hosts.yaml", &home)
            .unwrap()
            .remove(0)
    }

    fn refused(text: &str) -> String {
        let answers = Answers::parse(text).unwrap();
        judge(&login(), &answers, &Requirements::default(), 1_000_000)
            .unwrap_err()
            .to_string()
    }

    #[test]
    fn what_is_missing_is_named_with_machine_and_remedy() {
        let good = "uid 0\nfree_kib 1000000\nclock 1000003\n";
        judge(
            &login(),
            &Answers::parse(good).unwrap(),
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
            error.contains("12 MiB are free where /var/lib/shakedown is"),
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
            error.contains("/var/lib/shakedown is not root's alone"),
            "{error}"
        );
        assert!(is_root_s_own("0 755") && is_root_s_own("0 700") && !is_root_s_own("0 1777"));
        assert_eq!(Answers::parse("uid 0\n"), None);
    }

    #[test]
    fn the_questions_are_answered_by_a_shell() {
        let folder = tempfile::tempdir().unwrap();
        for (version, program) in [("9", "old"), ("15", "new")] {
            let bin = folder.path().join("a b").join(version);
            std::fs::create_dir_all(&bin).unwrap();
            std::os::unix::fs::symlink("/bin/sh", bin.join(program)).unwrap();
        }
        let required = Requirements {
            installed: ["old", "new", "/etc/passwd", "/no/it's.jar"]
                .map(String::from)
                .into(),
            paths: vec![format!("{}/a b/*", folder.path().display())],
            one_of: vec!["/none/*".into(), "/etc/passwd*".into()],
            bytes: 1 << 60,
            ..Requirements::default()
        };
        let output = std::process::Command::new("sh")
            .args(["-c", &questions(&login(), &required)])
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let answers = Answers::parse(&text).unwrap_or_else(|| panic!("{text}"));
        assert!(answers.free_bytes > 0 && (answers.clock_s - now_s()).abs() < 10);
        let all = judge(&login(), &answers, &required, now_s())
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

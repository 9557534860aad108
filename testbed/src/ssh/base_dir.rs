//! Shell commands that take a machine's base directory into use, as [`crate::owned`] does for a local one. They run before
//! the agent is there.

use crate::owned::{LOST_AND_FOUND, MANIFEST, Manifest, Purpose};
use std::path::Path;
use text::shell::quoted;

/// Returns a command that prints the name of an entry that forbids using the directory, if there is one.
///
/// Earlier releases wrote no manifest. Their directory is recognized by its agent, provided that it has no other content.
pub(super) fn obstacle(dir: &Path) -> String {
    let dir = quoted(&dir.display().to_string());
    format!(
        "(cd {dir} 2> /dev/null && ! grep -qs '\"purpose\": \"host\"' {MANIFEST} || exit 0; \
         if ls bin/*-shakedown-agent > /dev/null 2>&1; \
         then ls -A | grep -vx -e bin -e runs -e lock; ls -A bin | grep -Ev '^[0-9a-f]{{16}}-' | sed 's,^,bin/,'; \
         else ls -A; fi) | grep -vxF {LOST_AND_FOUND} | head -n 1"
    )
}

/// Returns the error message for an [`obstacle`].
pub(super) fn refusal(dir: &Path, obstacle: &str) -> String {
    format!(
        "{} contains `{obstacle}`, which shakedown has not created; set `dir` in the inventory to a new or empty directory, such as {}",
        dir.display(),
        dir.join("shakedown").display()
    )
}

/// Returns a command that creates the directory and its manifest, unless they exist.
pub(super) fn create(dir: &Path) -> String {
    let [existing, created] =
        [false, true].map(|created| quoted(&Manifest::new(Purpose::Host, created).to_json()));
    let [manifest, dir] =
        [&dir.join(MANIFEST), dir].map(|path| quoted(&path.display().to_string()));
    format!(
        "umask 022 && if [ ! -d {dir} ]; then mkdir -p {dir} && printf %s {created} > {manifest}; \
         elif [ ! -s {manifest} ]; then printf %s {existing} > {manifest}; fi"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::owned::OwnedDir;
    use std::fs;

    fn sh(script: &str) -> String {
        let output = std::process::Command::new("sh")
            .args(["-c", script])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    #[test]
    fn a_directory_with_other_content_is_an_obstacle() {
        let agent = "bin/0123456789abcdef-shakedown-agent";
        for (files, expected) in [
            (&[][..], ""),
            (&["lost+found/x"], ""),
            (&["bin/tool"], "bin"),
            (&[".hidden"], ".hidden"),
            (&[MANIFEST], MANIFEST),
            (&[agent, "lock", "runs/a/agent.log"], ""),
            (&[agent, "bin/tool"], "bin/tool"),
            (&[agent, "share/x"], "share"),
        ] {
            let root = tempfile::tempdir().unwrap();
            let dir = root.path().join("it's $(here)");
            for file in files {
                fs::create_dir_all(dir.join(file).parent().unwrap()).unwrap();
                fs::write(dir.join(file), "x").unwrap();
            }
            assert_eq!(sh(&obstacle(&dir)), expected, "{files:?}");
        }
    }

    #[test]
    fn the_agent_reads_the_manifest_that_the_shell_has_written() {
        let root = tempfile::tempdir().unwrap();
        for (dir, existed) in [
            (root.path().join("new"), false),
            (root.path().to_owned(), true),
        ] {
            sh(&create(&dir));
            fs::write(dir.join("notes"), "").unwrap();
            assert_eq!(sh(&obstacle(&dir)), "");
            fs::remove_file(dir.join("notes")).unwrap();
            let owned = OwnedDir::open(&dir, Purpose::Host).unwrap().unwrap();
            owned.release().unwrap();
            assert_eq!(dir.exists(), existed);
        }
    }
}

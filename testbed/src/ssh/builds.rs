//! Selects the build of a program for a remote machine: the controller's own, or a static one for the machine's
//! architecture.
//!
//! Static builds are expected where cargo puts them: next to `target/release`, in
//! `target/<arch>-unknown-linux-musl/release` or `target/<arch>-unknown-linux-gnu/release`.

use std::path::{Path, PathBuf};

/// The kind of build that a machine needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BuildTarget {
    /// The CPU architecture, as `uname -m` prints it.
    pub arch: String,
    /// Whether the local build fails to start there despite the same architecture, because of an older or different
    /// libc.
    pub is_static: bool,
}

impl BuildTarget {
    pub fn for_arch(arch: &str) -> Self {
        Self {
            arch: arch.to_owned(),
            is_static: false,
        }
    }

    /// Returns the path of a suitable build of a program. An error explains how to build one.
    pub fn build(&self, program: &Path) -> Result<PathBuf, String> {
        if self.arch == std::env::consts::ARCH && !self.is_static {
            return Ok(program.to_owned());
        }
        let candidates = ["musl", "gnu"].map(|libc| {
            let dir = program.parent()?;
            let target = format!("{}-unknown-linux-{libc}", self.arch);
            let root = dir.parent()?.join(target);
            Some(root.join(dir.file_name()?).join(program.file_name()?))
        });
        let build = candidates.iter().flatten().find(|build| build.is_file());
        build.cloned().ok_or_else(|| {
            let [candidate, _] = candidates;
            format!(
                "there is no static build of {} for it{}: {}",
                program.file_name().unwrap_or_default().display(),
                candidate.map_or(String::new(), |candidate| format!(
                    " ({})",
                    candidate.display()
                )),
                self.how_to_build(program)
            )
        })
    }

    /// Returns the commands that put the builds where [`Self::build`] looks for them.
    fn how_to_build(&self, program: &Path) -> String {
        let arch = &self.arch;
        let is_foreign = arch != std::env::consts::ARCH;
        let target = format!(
            "{arch}-unknown-linux-{}",
            if is_foreign { "musl" } else { "gnu" }
        );
        let installed_in = program
            .parent()
            .filter(|directory| directory.ends_with("bin"))
            .and_then(Path::parent);
        let build = match installed_in {
            Some(prefix) => {
                let root = text::shell::quoted(&prefix.join(&target).display().to_string());
                format!(
                    "cargo install --locked --git \"file://$PWD\" --target {target} --root {root} shakedown"
                )
            }
            None => format!(
                "cargo build --release --bin shakedown-agent --bin strata --target {target}"
            ),
        };
        if is_foreign {
            format!(
                "in a checkout, with a C cross-compiler for {target} (docs/hosts.md): rustup target add {target} && {build}"
            )
        } else {
            // The toolchain that produced the controller's own build can also produce this one.
            format!("in a checkout: RUSTFLAGS='-C target-feature=+crt-static' {build}")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_machine_of_the_same_kind_gets_the_program_itself_and_another_a_static_build() {
        let root = tempfile::tempdir().unwrap();
        let program = root.path().join("release/strata");
        let needs = |arch: &str, is_static| BuildTarget {
            arch: arch.into(),
            is_static,
        };
        let here = std::env::consts::ARCH;
        assert_eq!(needs(here, false).build(&program), Ok(program.clone()));
        let error = needs("riscv64", false).build(&program).unwrap_err();
        assert!(
            error.starts_with("there is no static build of strata for it (")
                && error.contains("rustup target add riscv64-unknown-linux-musl"),
            "{error}"
        );
        let error = needs("riscv64", false)
            .build(Path::new("/prefix/bin/strata"))
            .unwrap_err();
        let expected = [
            "(/prefix/riscv64-unknown-linux-musl/bin/strata)",
            "--root /prefix/riscv64-unknown-linux-musl ",
        ];
        assert!(expected.iter().all(|part| error.contains(part)), "{error}");
        let dir = root
            .path()
            .join(format!("{here}-unknown-linux-musl/release"));
        std::fs::create_dir_all(&dir).unwrap();
        let error = needs(here, true).build(&program).unwrap_err();
        assert!(error.contains("+crt-static"), "{error}");
        std::fs::write(dir.join("strata"), "").unwrap();
        assert_eq!(needs(here, true).build(&program), Ok(dir.join("strata")));
        // A build that is statically linked against glibc is also accepted.
        let dir = root.path().join("riscv64-unknown-linux-gnu/release");
        std::fs::create_dir_all(&dir).unwrap();
        std::fs::write(dir.join("strata"), "").unwrap();
        assert_eq!(
            needs("riscv64", false).build(&program),
            Ok(dir.join("strata"))
        );
    }
}

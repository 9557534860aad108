//! Reads the limits of this program's cgroup, which in a container are far below those of the machine. Versions 1 and 2 of the
//! interface are supported (docs.kernel.org/admin-guide/cgroup-v2.html), also side by side.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The cgroup that this program was started in.
pub static OWN: LazyLock<Cgroup> = LazyLock::new(|| {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    Cgroup::parse(&read("/proc/self/cgroup"), &read("/proc/self/mountinfo"))
});

/// For each controller, the directory of a cgroup, followed by those of its visible ancestors.
pub struct Cgroup {
    memory: Vec<PathBuf>,
    cpu: Vec<PathBuf>,
}

impl Cgroup {
    /// Takes the contents of `/proc/PID/cgroup` and `/proc/PID/mountinfo`.
    fn parse(memberships: &str, mounts: &str) -> Self {
        let directories = |controller| {
            directories(memberships, mounts, controller)
                .or_else(|| directories(memberships, mounts, ""))
                .unwrap_or_default()
        };
        Self {
            memory: directories("memory"),
            cpu: directories("cpu"),
        }
    }

    /// Returns the lowest memory limit, in bytes.
    pub fn memory_limit(&self) -> Option<u64> {
        self.memory
            .iter()
            .filter_map(|directory| limit(directory))
            .min()
    }

    /// Returns how many more bytes can be allocated before a limit is reached. The kernel reclaims the page cache first.
    pub fn free_memory(&self) -> Option<u64> {
        let free = |directory: &PathBuf| {
            let used = number(directory, "memory.current")
                .or_else(|| number(directory, "memory.usage_in_bytes"))?;
            let stat = fs::read_to_string(directory.join("memory.stat")).unwrap_or_default();
            let cached = ["active_file", "inactive_file"].map(|name| {
                field(&stat, &format!("total_{name}"))
                    .or(field(&stat, name))
                    .unwrap_or(0)
            });
            Some(limit(directory)?.saturating_sub(used.saturating_sub(cached.iter().sum())))
        };
        self.memory.iter().filter_map(free).min()
    }

    /// Returns how many processes the kernel has killed for lack of memory: in this cgroup, or else on the machine.
    pub(super) fn out_of_memory_kills(&self) -> u64 {
        let counters = self.memory.iter().flat_map(|directory| {
            ["memory.events", "memory.oom_control"].map(|name| directory.join(name))
        });
        let mut counters = counters.chain(["/proc/vmstat".into()]);
        counters
            .find_map(|path| field(&fs::read_to_string(path).ok()?, "oom_kill"))
            .unwrap_or(0)
    }

    /// Returns the ids of the threads that share its CPU quota, as far as they are in our pid namespace.
    pub fn threads(&self) -> Option<Vec<u32>> {
        let read = |name| fs::read_to_string(self.cpu.first()?.join(name)).ok();
        let ids = read("cgroup.threads").or_else(|| read("tasks"))?;
        Some(
            ids.lines()
                .flat_map(str::parse)
                .filter(|id| *id != 0)
                .collect(),
        )
    }
}

/// Returns the directories of a controller of version 1, or those of version 2 for the empty name.
fn directories(memberships: &str, mounts: &str, controller: &str) -> Option<Vec<PathBuf>> {
    let has_controller = |list: &str| list.split(',').any(|name| name == controller);
    let own = memberships.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        has_controller(controllers).then_some(Path::new(path))
    })?;
    mounts.lines().find_map(|line| {
        let (mount, filesystem) = line.split_once(" - ")?;
        let is_wanted = match filesystem.split(' ').next()? {
            "cgroup2" => controller.is_empty(),
            kind => kind == "cgroup" && has_controller(filesystem.rsplit(' ').next()?),
        };
        let mut fields = mount.split(' ').skip(3);
        let (root, mount_point) = (fields.next()?, Path::new(fields.next()?));
        let below = own.strip_prefix(root).ok()?.ancestors();
        is_wanted.then(|| below.map(|path| mount_point.join(path)).collect())
    })
}

fn limit(directory: &Path) -> Option<u64> {
    let names = ["memory.max", "memory.high", "memory.limit_in_bytes"];
    // Version 1 reports the absence of a limit as a number just below 2^63.
    let limits = names.iter().filter_map(|name| number(directory, name));
    limits.filter(|limit| *limit < 1 << 62).min()
}

fn number(directory: &Path, name: &str) -> Option<u64> {
    fs::read_to_string(directory.join(name))
        .ok()?
        .trim()
        .parse()
        .ok()
}

fn field(text: &str, name: &str) -> Option<u64> {
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cgroup(
        memberships: &str,
        mount: &str,
        files: &[(&str, &str)],
    ) -> (tempfile::TempDir, Cgroup) {
        let root = tempfile::tempdir().unwrap();
        for (name, content) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        let mounts = mount.replace('@', &root.path().display().to_string());
        (root, Cgroup::parse(memberships, &mounts))
    }

    #[test]
    fn the_tightest_limit_of_any_ancestor_applies() {
        let (_root, cgroup) = cgroup(
            "0::/ci/job\n",
            "21 1 0:5 / /proc rw - proc proc rw\n30 22 0:26 / @ rw shared:4 - cgroup2 cgroup2 rw\n",
            &[
                ("ci/memory.max", "1000\n"),
                ("ci/memory.current", "900\n"),
                ("ci/memory.stat", "inactive_file 200\nactive_file 100\n"),
                ("ci/job/memory.max", "max\n"),
                ("ci/job/memory.current", "50\n"),
                ("ci/job/memory.events", "oom 5\noom_kill 2\n"),
                ("ci/job/cgroup.threads", "0\n7\n9\n"),
            ],
        );
        assert_eq!(
            (cgroup.memory_limit(), cgroup.free_memory()),
            (Some(1000), Some(400))
        );
        assert_eq!(
            (cgroup.out_of_memory_kills(), cgroup.threads()),
            (2, Some(vec![7, 9]))
        );
    }

    #[test]
    fn a_container_with_version_1_sees_only_its_own_directories() {
        for (limit, expected) in [("1000\n", Some(700)), ("9223372036854771712\n", None)] {
            let (_root, cgroup) = cgroup(
                "4:memory:/docker/a\n3:cpuset:/\n2:cpu,cpuacct:/docker/a\n0::/\n",
                "30 22 0:26 /docker/a @/memory ro - cgroup cgroup rw,memory\n\
                 31 22 0:27 /docker/a @/cpu ro - cgroup cgroup rw,cpu,cpuacct\n",
                &[
                    ("memory/memory.limit_in_bytes", limit),
                    ("memory/memory.usage_in_bytes", "400\n"),
                    (
                        "memory/memory.stat",
                        "inactive_file 1\ntotal_inactive_file 100\n",
                    ),
                    (
                        "memory/memory.oom_control",
                        "oom_kill_disable 0\noom_kill 3\n",
                    ),
                    ("cpu/tasks", "1\n"),
                ],
            );
            assert_eq!(cgroup.free_memory(), expected);
            assert_eq!(
                (cgroup.out_of_memory_kills(), cgroup.threads()),
                (3, Some(vec![1]))
            );
        }
    }
}

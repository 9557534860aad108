//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods.

pub(crate) mod root {
    pub use crate::ConnectionOutage as Gap;
}

pub(crate) mod content {
    pub use crate::content::from_file as of;
}

pub(crate) mod disk {
    pub use crate::disk::{DiskFault as Trouble, TornWrite as Tear};
}

pub(crate) mod doctor {
    pub use crate::doctor::EnvironmentKind as Wanted;
}

pub(crate) mod environments {
    pub use crate::environments::{EnvironmentKind as Wanted, NO_TRAFFIC_SHAPING as NO_SHAPES};
}

pub(crate) mod files {
    pub use crate::files::{create_dir as make_folder, remove_dir as remove_folder};
}

pub(crate) mod netns_clock {
    pub use crate::netns::clock::incompatibility as unfit;
}

pub(crate) mod process {
    pub use crate::process::{
        LaunchContext as Place, LaunchContext as Workplace, terminate_foreign as end_foreign,
    };
}

pub(crate) mod process_stat {
    pub use crate::process::stat::cpu_time as processor_time;
}

pub(crate) mod remote {
    pub use crate::remote::RemoteStderr as Said;
}

pub(crate) mod remote_disk {
    pub use crate::remote::disk::DiskCommand as Order;
}

pub(crate) mod remote_protocol {
    pub use crate::remote::protocol::{
        AgentCommand as Ask, AgentResponse as AgentAnswer, AgentResponse as Answer,
        ErrorResponse as Refusal, MAX_LINE_BYTES as LINE_MOST, MAX_READ_BYTES as READ_MOST,
        MAX_SILENCE as SILENCE_MOST, TOOL_TIMEOUT as TOOL,
    };
}

#[cfg(feature = "ssh")]
pub(crate) mod ssh {
    pub use crate::ssh::{AGENT_IDLE_TIMEOUT as PATIENCE, SshRun as Plan};
}

mod methods {
    use crate::environments::EnvironmentKind;
    use crate::process::Spawner;
    use crate::process::usage::Usage;
    use crate::remote::disk::{AgentDisk, DiskCommand};
    use crate::tree::Tree;
    use crate::{Process, Result};
    use std::io;
    use std::path::{Path, PathBuf};
    use std::time::Duration;

    impl EnvironmentKind {
        #[deprecated(note = "use `is_remote`")]
        pub fn elsewhere(self) -> bool {
            self.is_remote()
        }
    }

    impl Spawner {
        #[deprecated(note = "use `with_orphan_cleanup`")]
        pub fn among_others() -> Result<Self> {
            Self::with_orphan_cleanup()
        }

        #[deprecated(note = "use `kill_all`")]
        pub async fn end(&self, limit: Duration) -> Result<()> {
            self.kill_all(limit).await
        }
    }

    impl Usage {
        #[deprecated(note = "use `measure`")]
        pub fn of(process: &Process) -> Self {
            Self::measure(process)
        }
    }

    impl AgentDisk {
        #[deprecated(note = "use `clear_fault`")]
        pub fn calm(&self) {
            self.clear_fault()
        }

        #[deprecated(note = "use `execute_command`")]
        pub fn follow(
            &self,
            folder: PathBuf,
            key: u64,
            order: DiskCommand,
        ) -> Result<serde_json::Value> {
            self.execute_command(folder, key, order)
        }
    }

    impl Tree {
        #[deprecated(note = "use `from_path`")]
        pub fn of(path: &Path) -> io::Result<Self> {
            Self::from_path(path)
        }
    }
}

//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods.

pub(crate) mod root {
    pub use crate::log_excerpt as last_words;
    pub use crate::{
        DEFAULT_SLOW_RESPONSE as USUALLY_LATE, DEFAULT_STARTUP_TIMEOUT as USUALLY_ANSWERS,
        Guarantees as Meaning, SERVER_DEFAULT as SERVERS_OWN, archive_dir as archive_folder,
        data_dir as data_folder, shared_dir as shared_folder,
    };

    pub mod suggest {
        pub use text::similar::{closest as nearest, hint};
    }
}

pub(crate) mod described {
    pub use crate::described::{maintenance as upkeep, manual_commands as by_hand, request as ask};
}

pub(crate) mod described_request {
    pub use crate::described::request::{OneOrMany as Several, Request as Ask};
}

pub(crate) mod described_manual_commands {
    pub use crate::described::manual_commands::SentOperation as Sent;
}

pub(crate) mod described_description {
    pub use crate::described::description::{
        DurationField as Within, EmptyResolver as Nothing, FirstOrOthers as ByPlace,
        ListScope as Of, SettingMeaning as Means,
    };
}

pub(crate) mod described_template {
    pub use crate::described::template::{Placeholder as Name, Resolver as Names};
}

pub(crate) mod described_maintenance {
    pub use crate::described::maintenance::{MaintenanceScope as Where, MaintenanceTask as Upkeep};
}

pub(crate) mod log_excerpt {
    pub use crate::log_excerpt::excerpt as of;
}

pub(crate) mod maelstrom {
    pub use crate::maelstrom::BUILT_IN as CARRIED;
}

pub(crate) mod strata {
    pub use crate::strata::BUILT_IN as CARRIED;
}

pub(crate) mod strata_operations {
    pub use crate::strata::operations::ExchangeStep as Turn;
}

mod methods {
    use crate::client_clocks::{ClientClocks, Skew};
    use crate::described::description::Description;
    use crate::described::request::Request;
    use crate::described::response::ServerResponse;
    use crate::described::template::Resolver;
    use crate::image::Source;
    use crate::strata::Strata;
    use crate::strata::operations::{Exchange, ExchangeStep, Failure};
    use crate::{Processes, Releases, Result};
    use std::collections::BTreeMap;
    use std::path::Path;
    use strata::api::ApiResponse;
    use testbed::NodeId;

    impl ClientClocks {
        #[deprecated(note = "use `clear_skew`")]
        pub fn set_right(&self, node: &NodeId) {
            self.clear_skew(node)
        }

        #[deprecated(note = "use `set_skew`")]
        pub fn set_wrong(&self, node: &NodeId, skew: Skew) {
            self.set_skew(node, skew)
        }

        #[deprecated(note = "use `skewed_readings`")]
        pub fn wrong_readings(&self, node: &NodeId) -> u64 {
            self.skewed_readings(node)
        }
    }

    impl Request {
        #[deprecated(note = "use `is_success`")]
        pub fn done(&self, response: &ServerResponse, names: &dyn Resolver) -> bool {
            self.is_success(response, names)
        }

        #[deprecated(note = "use `describe`")]
        pub fn shown(&self, names: &dyn Resolver) -> std::result::Result<String, String> {
            self.describe(names)
        }
    }

    impl Description {
        #[deprecated(note = "use `uses_shared_dir`")]
        pub fn shares_folder(&self) -> bool {
            self.uses_shared_dir()
        }

        #[deprecated(note = "use `is_command_line_only`")]
        pub fn is_of_the_command(&self, setting: &str) -> bool {
            self.is_command_line_only(setting)
        }

        #[deprecated(note = "use `resolve_settings`")]
        pub fn settle(
            &self,
            chosen: &BTreeMap<String, String>,
        ) -> crate::Result<BTreeMap<String, String>> {
            self.resolve_settings(chosen)
        }
    }

    impl Source {
        #[deprecated(note = "use `parse`")]
        pub fn of(name: &str, dir: &Path) -> Self {
            Self::parse(name, dir)
        }
    }

    impl Processes {
        #[deprecated(note = "use `new`")]
        pub fn of(system: &'static str) -> Self {
            Self::new(system)
        }
    }

    impl Releases {
        #[deprecated(note = "use `new`")]
        pub fn of(program: &str) -> Self {
            Self::new(program)
        }
    }

    impl Strata {
        #[deprecated(note = "use `built_in`")]
        pub fn carried(settings: BTreeMap<String, String>) -> Result<Self> {
            Self::built_in(settings)
        }
    }

    impl Exchange {
        #[deprecated(note = "use `on_response`")]
        pub fn answered(
            &mut self,
            response: std::result::Result<ApiResponse, Failure>,
        ) -> ExchangeStep {
            self.on_response(response)
        }
    }

    impl crate::described::request::Connections {
        #[deprecated(note = "use `persistent`")]
        pub fn kept() -> Result<Self> {
            Self::persistent()
        }
    }
}

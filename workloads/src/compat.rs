//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods.

pub(crate) mod root {
    pub use crate::WorkloadOption as Choice;
}

pub(crate) mod keys {
    pub use crate::keys::PRELOAD as FILLING;
}

pub(crate) mod objects {
    pub use crate::objects::{
        FinalReads as Finale, ObjectContext as Place, ObjectContext as Supply, ObjectKind as Kind,
    };
}

pub(crate) mod simulate {
    pub use crate::simulate::FailureModel as Mood;
}

pub(crate) mod transactions {
    pub use crate::transactions::TransactionLimits as Shape;
}

mod methods {
    use crate::Generator;
    use crate::generator::EveryServer;
    use crate::simulate::Simulation;
    use checker::history::History;
    use checker::store::Store;

    impl EveryServer {
        #[deprecated(note = "use `incomplete_servers`")]
        pub fn unheard(&self) -> impl Iterator<Item = usize> {
            self.incomplete_servers()
        }
    }

    impl Simulation {
        #[deprecated(note = "use `resume`")]
        pub fn go_on(
            &self,
            store: &mut Store,
            history: &mut History,
            generator: &mut dyn Generator,
        ) {
            self.resume(store, history, generator)
        }
    }
}

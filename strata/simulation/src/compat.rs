//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods.

pub(crate) mod campaign {
    pub use crate::campaign::run_seeds as play;
}

mod methods {
    use crate::{Coverage, Options};

    impl Coverage {
        #[deprecated(note = "use `hits`")]
        pub fn of(&self, path: &str) -> u64 {
            self.hits(path)
        }
    }

    impl Options {
        #[deprecated(note = "use `from_seed`")]
        pub fn of(seed: u64) -> Self {
            Self::from_seed(seed)
        }
    }
}

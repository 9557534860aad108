//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods.

mod methods {
    use crate::yaml::{Document, Error};
    use std::fmt;

    impl<'a> Document<'a> {
        #[deprecated(note = "use `error_at`")]
        pub fn refuse(&self, paths: &[&str], problem: impl fmt::Display) -> Error {
            self.error_at(paths, problem)
        }
    }

    impl Error {
        #[deprecated(note = "use `in_section`")]
        pub fn of(self, part: impl Into<String>) -> Self {
            self.in_section(part)
        }
    }
}

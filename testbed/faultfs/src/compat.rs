//! Former names of public items, which keep code that was written for an earlier release compiling.
//!
//! Each module below holds the aliases of the module that it is named after, which re-exports them. `methods` has the
//! former names of methods.

pub(crate) mod root {
    pub use crate::{DiskFault as Trouble, TornWrite as Tear};
}

mod methods {

    use crate::{Disk, DiskFault};

    impl Disk {
        #[deprecated(note = "use `set_fault`")]
        pub fn set_trouble(&self, fault: DiskFault) {
            self.set_fault(fault)
        }
    }
}

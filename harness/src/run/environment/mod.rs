//! Where a run takes place: the local machine, remote and virtual machines, their disks, and the server program.

pub(crate) mod file_limit;
pub(crate) mod filesystem;
pub(crate) mod isolated;
pub(crate) mod machine;
pub(crate) mod machines;
pub(crate) mod program;
pub(crate) mod tunnel;
pub(crate) mod vagrant;

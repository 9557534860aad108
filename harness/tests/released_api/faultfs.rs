//! The released names of the crate `faultfs`.

paths! {
    use faultfs::{Activity, DiskFault, Filesystem, Freeze, ParsePointError, Point, PointAction, TornWrite};
    use faultfs::{Disk, Error, Flip, Tear, Trouble, unavailable};
}

methods! {
    faultfs::Disk: act, activity, add_syncs, arm, arm_all_except, drain_points, finish_setup, frozen, lost_operations,
        points, set_fault, set_filesystem, set_writeback_delay, skip, throttle, unsynced_files, write_back_names;
    faultfs::Disk: corrupt, corrupt_among, lose_power, met, mount, probe, repair, set_trouble, tear;
    faultfs::Filesystem: ALL, name;
    faultfs::Point: before, has_any_path, is_before, operation;
}

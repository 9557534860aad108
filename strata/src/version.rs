//! Version checks for stored formats. The error for an unknown version lists the supported ones.

use std::ops::RangeInclusive;

pub fn check(version: u32, known: RangeInclusive<u32>) -> Result<(), String> {
    if known.contains(&version) {
        return Ok(());
    }
    let (oldest, newest) = known.into_inner();
    Err(if oldest == newest {
        format!("unsupported version {version} (supported: {newest})")
    } else {
        format!("unsupported version {version} (supported: {oldest} to {newest})")
    })
}

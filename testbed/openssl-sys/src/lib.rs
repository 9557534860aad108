//! A stand-in for openssl-sys with the two things that libssh2-sys needs: it links AWS-LC, and provides `init`, which
//! AWS-LC does not require.

extern crate aws_lc_sys;

pub fn init() {}

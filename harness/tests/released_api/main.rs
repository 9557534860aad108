//! The released Rust API, as of the commit that `scripts/baseline` prints. The test is that its modules compile, one for each crate.
//!
//! Do not change an entry when an item is renamed or moved: add an alias to its crate's `compat.rs` instead. The items of
//! a module that has several paths are listed under one of them. Signatures are checked by `scripts/check-api`.

#![allow(deprecated, unused_imports)]

/// Compiles each import in a scope of its own.
macro_rules! paths {
    ($($import:item)*) => {
        $(const _: () = { $import };)*
    };
}

/// Refers to inherent methods and associated constants. Generic ones cannot be listed without their type arguments.
macro_rules! methods {
    ($($owner:ty: $($method:ident),+;)*) => {
        $(const _: fn() = || { $(let _ = <$owner>::$method;)+ };)*
    };
}

mod benchmarks;
mod checker;
mod cluster;
mod faultfs;
mod harness;
mod nemesis;
mod results;
mod shakedown_judge;
mod shakedown_text;
mod simulation;
mod strata;
mod systems;
mod testbed;
mod text;
mod workloads;

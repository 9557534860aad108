//! Checks concurrent histories in your own tests. This package re-exports [`checker`], which has the code and the
//! documentation. By default it leaves out the features `formats` and `generate`, and so needs no C compiler.

pub use checker::*;

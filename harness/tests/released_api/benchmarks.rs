//! The released names of the crate `benchmarks`.

paths! {
    use benchmarks::{Bench, BenchError, run, run_as};
}

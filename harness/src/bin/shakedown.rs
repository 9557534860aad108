//! The `shakedown` command: see [`harness`].

/// The same allocator as in the `strata` program, because this program also runs as its server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    harness::cli::main()
}

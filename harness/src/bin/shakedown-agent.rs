//! The program that acts for `shakedown` on other machines: see [`agent`].

fn main() -> std::process::ExitCode {
    agent::main()
}

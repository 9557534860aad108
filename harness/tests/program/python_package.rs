//! The Python package, which runs this build of the program.

use crate::tools;
use std::path::Path;
use std::process::Command;

/// The package's tests run the example of `docs/your-tests.md`. `scripts/try-wheel` runs them with the wheel installed.
#[test]
fn the_documented_python_works() {
    if !tools::has(&["python3"]) {
        return;
    }
    let program = Path::new(env!("CARGO_BIN_EXE_shakedown"));
    let mut directories = vec![program.parent().unwrap().to_owned()];
    directories.extend(std::env::split_paths(&std::env::var_os("PATH").unwrap()));
    let tests = Path::new(env!("CARGO_MANIFEST_DIR")).join("../python/test_wheel.py");
    // Without the site packages, an installed wheel cannot bring its own program.
    let output = Command::new("python3")
        .args(["-B", "-S"])
        .arg(tests)
        .env("PATH", std::env::join_paths(directories).unwrap())
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
}

//! Passes the include directory of AWS-LC on to libssh2.

fn main() {
    let found = std::env::vars().find_map(|(name, dir)| {
        let is_include_dir = name.starts_with("DEP_AWS_LC_") && name.ends_with("_INCLUDE");
        is_include_dir.then_some(dir)
    });
    let dir = found.expect("aws-lc-sys exports its include directory");
    println!("cargo::metadata=include={dir}");
}

//! Lists the files in `scenarios/`, so that a new built-in scenario is one file.

use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=scenarios");
    let mut names = Vec::new();
    for entry in fs::read_dir("scenarios")? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        names.extend(name.strip_suffix(".yaml").map(str::to_owned));
    }
    names.sort();
    let mut list = String::new();
    for name in names {
        let path = format!("concat!(env!(\"CARGO_MANIFEST_DIR\"), \"/scenarios/{name}.yaml\")");
        writeln!(list, "({name:?}, include_str!({path})),")?;
    }
    let out = Path::new(&env::var("OUT_DIR")?).join("scenarios.rs");
    Ok(fs::write(out, format!("&[\n{list}]"))?)
}

//! Writes a sample page for each kind of violation:
//! `cargo run -p shakedown-results --example sample_explanations -- DIRECTORY`.

#[path = "../tests/violations/mod.rs"]
mod violations;

use results::explanation::{Source, page};
use std::path::PathBuf;

fn main() -> std::io::Result<()> {
    let dir = PathBuf::from(std::env::args().nth(1).unwrap_or_else(|| ".".into()));
    std::fs::create_dir_all(&dir)?;
    for case in violations::all() {
        let file = format!("{}.jsonl", case.name);
        let source = Source {
            file: &file,
            model: case.model,
            events: case.history.events.len(),
        };
        let path = dir.join(format!("{}.html", case.name));
        std::fs::write(&path, page(&source, &case.verdicts))?;
        println!("{}", path.display());
    }
    Ok(())
}

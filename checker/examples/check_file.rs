//! Checks a history file without the rest of `shakedown`:
//!
//! ```sh
//! cargo run --release -p shakedown-checker --example check_file -- FILE MODEL
//! ```

use shakedown_judge::formats::{Options, check_sessions, read_for_model};
use shakedown_judge::{Budget, Validity, check_all, checkers_for};
use std::error::Error;
use std::fs::File;
use std::io::BufReader;

fn main() -> Result<(), Box<dyn Error>> {
    let [_, file, model] = &Vec::from_iter(std::env::args())[..] else {
        return Err("expected a file and a model".into());
    };
    let (options, budget) = (Options::default(), Budget::default());
    let (verdicts, truncated) = match check_sessions(file.as_ref(), options, model, budget) {
        Some(checked) => (checked.verdicts, checked.truncated),
        None => {
            let input = BufReader::with_capacity(64 << 10, File::open(file)?);
            let history = read_for_model(input, file, options, Some(model))?.history;
            (
                check_all(&history, &checkers_for(model)?, budget),
                history.truncated,
            )
        }
    };
    for (name, verdict) in &verdicts {
        println!("{name}: {} {}", verdict.valid, verdict.reason);
    }
    if truncated {
        return Err("the file ends in the middle of an event".into());
    }
    if verdicts
        .values()
        .all(|verdict| verdict.valid == Validity::Valid)
    {
        Ok(())
    } else {
        Err("the history could not be shown to be valid".into())
    }
}

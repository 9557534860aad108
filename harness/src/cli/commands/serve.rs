//! `shakedown serve`: starts the local web server for browsing runs.

use crate::cli::flags::{Output, RunsDir};
use crate::exit::{self, Result};
use crate::run::session;
use crate::serve;
use clap::Args;
use std::io::Write as _;

#[derive(Debug, Args)]
pub struct Serve {
    /// Loopback address to listen on; port 0 picks a free port
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8742")]
    pub listen: String,
    #[command(flatten)]
    pub store: RunsDir,
    #[command(flatten)]
    pub output: Output,
}

pub fn run(args: &Serve) -> Result<u8> {
    let address = serve::address(&args.listen)?;
    let store = serve::store::Store::new(args.store.runs.clone());
    let runs = args.store.runs.display().to_string();
    session::runtime()?.block_on(serve::serve(store, address, |address| {
        let url = format!("http://{address}/");
        let line = if args.output.json {
            serde_json::json!({ "url": url, "runs": runs }).to_string()
        } else {
            format!("{url} shows the runs in {runs}; stop with Ctrl-C")
        };
        // Keep serving even if standard output has been closed.
        let _ = writeln!(std::io::stdout(), "{line}");
    }))?;
    Ok(exit::VALID)
}

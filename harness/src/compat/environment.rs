//! The former `run::prepare::environment`.

use crate::exit::Result;
use std::path::Path;
use std::sync::Arc;
use testbed::Environment;
use testbed::doctor::Choice;

/// Creates the chosen environment on this machine.
pub async fn create(choice: &Choice, nodes: usize, dir: &Path) -> Result<Arc<dyn Environment>> {
    Ok(match choice.name.as_str() {
        "netns" => testbed::netns::Netns::new(nodes, dir).await?,
        _ => testbed::loopback::Loopback::new(nodes, dir).await?,
    })
}

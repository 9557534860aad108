//! Waits for a cluster, and says what for.

use std::time::Duration;
use systems::System;

/// Between two looks at what is missing.
const LOOK: Duration = Duration::from_secs(5);

/// For `least`, or as long as its servers may take to answer. `tell` hears what is missing whenever that has changed.
pub async fn wait(
    system: &dyn System,
    least: Duration,
    tell: impl Fn(&str),
) -> systems::Result<()> {
    let limit = system
        .servers()
        .map_or(least, |servers| servers.answers_within().max(least));
    let mut ready = system.ready(limit);
    let mut told = None;
    loop {
        if let Ok(ended) = tokio::time::timeout(LOOK, &mut ready).await {
            return ended;
        }
        let why = system.awaited().unwrap_or_else(|| "it is not ready".into());
        if told.as_ref() != Some(&why) {
            let why = text::shown::lines(&why);
            tell(&format!(
                "waiting up to {limit:?} for {}: {why}",
                system.name()
            ));
        }
        told = Some(why);
    }
}

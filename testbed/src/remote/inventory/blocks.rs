//! Parses the plain `Host` blocks that Vagrant prints, without the help of ssh. Other configurations need [`super::ssh_config`].

use super::{Fields, Home, HostKeys, Login, check_distinct, is_among, login};
use crate::{Error, NodeId, Result};

impl Fields {
    /// Applies an option of ssh. Those that do not affect a login are ignored.
    pub(super) fn set_option(
        &mut self,
        keyword: &str,
        value: &str,
    ) -> std::result::Result<(), &'static str> {
        match (keyword.to_ascii_lowercase().as_str(), value) {
            ("hostname", _) => self.host = Some(value.to_owned()),
            ("user", _) => self.user = Some(value.to_owned()),
            ("port", _) => self.port = Some(value.parse().map_err(|_| "Port: expected a number")?),
            ("identityfile", _) => self.identities.push(value.into()),
            ("stricthostkeychecking", "accept-new") => self.host_keys = Some(HostKeys::AcceptNew),
            // `ssh -G` prints `no` as `false`.
            ("stricthostkeychecking", "no" | "false") => self.host_keys = Some(HostKeys::Ignore),
            ("userknownhostsfile", "/dev/null" | "none") => {}
            ("userknownhostsfile", _) => self.known_hosts = Some(value.into()),
            _ => {}
        }
        Ok(())
    }
}

/// Parses the output of `vagrant ssh-config`, or a similar ssh configuration with a `Host NAME` block for each machine.
/// The nodes are the blocks named `n1`, `n2`, ... If there is no `n1`, they are all blocks that name a single machine,
/// in order.
pub fn parse_ssh_config(text: &str, origin: &str, home: &Home) -> Result<Vec<Login>> {
    let mut blocks: Vec<(String, Fields)> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let failed = |what: &str| Error::Failed(format!("{origin}:{}: {what}", number + 1));
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (word, value) = line
            .split_once([' ', '\t', '='])
            .ok_or_else(|| failed("expected a keyword and a value"))?;
        let value = value.trim_start_matches([' ', '\t', '=']).trim_matches('"');
        if word.eq_ignore_ascii_case("match") {
            // `Match` conditions are not evaluated, so the block applies to no machine.
            blocks.push(("!*".to_owned(), Fields::default()));
            continue;
        }
        if word.eq_ignore_ascii_case("host") {
            blocks.push((value.to_owned(), Fields::default()));
            continue;
        }
        let Some((_, fields)) = blocks.last_mut() else {
            return Err(failed("expected Host before anything else"));
        };
        fields.set_option(word, value).map_err(failed)?;
    }
    let named = |at: usize| NodeId::numbered(at).to_string();
    let nodes: Vec<(String, Fields)> = if blocks.iter().any(|(name, _)| *name == named(1)) {
        (1..)
            .map_while(|at| blocks.iter().find(|(name, _)| *name == named(at)).cloned())
            .collect()
    } else {
        // Skip patterns, which do not name a single machine.
        blocks
            .iter()
            .filter(|(name, _)| !name.contains(['*', '?', '!', ' ']))
            .cloned()
            .collect()
    };
    let mut logins = Vec::new();
    for (number, (name, mut fields)) in (1..).zip(nodes) {
        // `HostName` defaults to the block's name.
        fields.host.get_or_insert_with(|| name.clone());
        // Blocks with matching patterns provide defaults.
        let matching_defaults = blocks.iter().filter(|(patterns, _)| {
            *patterns != name && is_among(&name, patterns.split_whitespace())
        });
        let fields = matching_defaults.fold(fields, |fields, (_, matching_defaults)| {
            fields.or(matching_defaults)
        });
        let login = login(NodeId::numbered(number), fields, home)
            .map_err(|what| Error::Failed(format!("{origin}: {name}: {what}")))?;
        logins.push(login);
    }
    let machines = Vec::from_iter(logins.iter().cloned().map(Into::into));
    check_distinct(&machines).map_err(|what| Error::Failed(format!("{origin}: {what}")))?;
    Ok(logins)
}

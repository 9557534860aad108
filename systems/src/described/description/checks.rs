//! Semantic validation of a description: fields must be consistent, and each placeholder must be defined where it is
//! used.

use super::{Addresses, Description, EmptyResolver, ListScope, Operation, Request, Template};
use crate::described::formation::InOrder;
use crate::described::object_storage;
use crate::described::operations::{self, CLIENT_LOCAL_READS, KNOWN, LOCAL_READS, WATCH_PROGRESS};
use crate::described::response::Selector;
use crate::described::template::{Check, PREVIOUS, Placeholder};
use crate::described::{durability, nodes, steps, tls};
use std::path::Path;
use text::similar;

/// An error holds the path of the invalid field and the problem.
pub(super) type Checked = Result<(), (String, String)>;

const NO_COMMAND: &str = "expected a list of the program and its arguments";
const PLAIN_NAME: &str = "expected a name made of letters, digits, '-', '_' and '.'";
/// Placeholders that are defined on a node.
const NODE: [&str; 16] = [
    "node",
    "number",
    "ordinal",
    "addr",
    "first",
    "first.addr",
    "port",
    "dir",
    "data",
    "here",
    "shared",
    "run",
    "state",
    "count",
    "others",
    "majority",
];
/// Placeholders that are known before a run, besides the settings.
pub(super) const STATIC: [&str; 2] = ["here", "port"];
/// Additional placeholders that have the same value on all nodes.
const CLUSTER: [&str; 7] = [
    "run",
    "shared",
    "count",
    "others",
    "majority",
    "first",
    "first.addr",
];
const PEER: [&str; 5] = [
    "peer",
    "peer.number",
    "peer.ordinal",
    "peer.addr",
    "peer.port",
];
const TARGET: [&str; 5] = [
    "target",
    "target.id",
    "target.addr",
    "target.number",
    "target.ordinal",
];
const LEADER: [&str; 4] = ["leader", "leader.addr", "leader.number", "leader.ordinal"];
pub(super) const OPERATION: [&str; 4] = ["key", "deadline_ms", "client", "seq"];
/// The placeholders that can have a port, as in `{addr:2379}`.
const ADDRESSES: [&str; 5] = ["addr", "first", "peer", "target", "leader"];

pub(super) fn at_path(path: &str, checked: Result<(), String>) -> Checked {
    checked.map_err(|problem| (path.to_owned(), problem))
}

pub(super) fn refuse(path: &str, problem: impl Into<String>) -> Checked {
    Err((path.to_owned(), problem.into()))
}

/// Checks every placeholder in the templates of a field.
pub(super) fn check_templates<'t>(
    path: &str,
    all: impl IntoIterator<Item = &'t Template>,
    known: Check,
) -> Checked {
    at_path(path, all.into_iter().try_for_each(|text| text.check(known)))
}

fn check_requests<'a>(
    path: &str,
    all: impl IntoIterator<Item = &'a Request>,
    known: Check,
) -> Checked {
    at_path(
        path,
        all.into_iter().try_for_each(|request| request.check(known)),
    )
}

fn is_plain(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "-_.".contains(letter)
}

fn is_mount_point(path: &str) -> bool {
    path.starts_with('/') && Path::new(path).file_name().is_some()
}

/// Formats a spelling suggestion and the list of known names.
fn suggestion(name: &str, known: &[&str]) -> String {
    let hint = similar::hint(name, known.iter().copied());
    format!("{hint}; known: {}", known.join(", "))
}

impl Description {
    pub(super) fn check(&self) -> Checked {
        if self.system.is_empty() || !self.system.chars().all(is_plain) {
            return refuse("system", PLAIN_NAME);
        }
        if let Some(maelstrom) = &self.maelstrom {
            if self.server.start != maelstrom.program || self.client.is_some() {
                let problem =
                    "a Maelstrom program needs neither `server.start` nor `client`; remove them";
                return refuse("maelstrom", problem);
            }
            if maelstrom.program.is_empty() {
                return refuse("maelstrom.program", NO_COMMAND);
            }
        }
        if self.port == 0 {
            let problem = "set the port on which the servers listen for clients";
            return refuse("port", problem);
        }
        self.check_image()?;
        if self.server.start.is_empty() && self.image.is_none() {
            return refuse("server.start", NO_COMMAND);
        }
        self.check_settings()?;
        self.check_server()?;
        self.check_local_reads()?;
        self.check_local_requests()?;
        for (name, command) in &self.cli_commands {
            let path = &format!("cli-commands.{name}");
            let Some((_, own)) = KNOWN.iter().find(|(known, _)| known == name) else {
                return refuse(path, "no such operation");
            };
            let known = self.names(&[&["key", "node", "port"], own]);
            check_templates(path, [command], &known)?;
        }
        self.check_client()?;
        self.check_operations()?;
        self.check_lookups()?;
        self.check_nodes()?;
        self.check_tasks()?;
        self.check_digest()?;
        self.check_cluster()?;
        self.check_logs()?;
        self.check_trade_offs()?;
        self.check_storage()?;
        self.check_procedures()?;
        self.check_shared()
    }

    fn check_logs(&self) -> Checked {
        for (path, pattern) in self.logs.patterns() {
            if pattern.trim().is_empty() || pattern.contains('\n') {
                return refuse(path, "a pattern must be a non-empty part of a single line");
            }
        }
        match &self.logs.when {
            Some(when) => at_path("logs", when.check(&self.settings)),
            None => Ok(()),
        }
    }

    fn check_trade_offs(&self) -> Checked {
        for (name, trade_off) in &self.trade_offs {
            if trade_off.lacks_faults() {
                let problem = "a stale read needs `during`, such as [partition, pause]";
                return refuse(&format!("trade-offs.{name}"), problem);
            }
        }
        Ok(())
    }

    /// Checks the sections `bucket`, `durability` and `integrity`.
    fn check_storage(&self) -> Checked {
        if let Some(bucket) = &self.bucket {
            at_path("bucket", bucket.check(self))?;
        }
        at_path("durability.may-lose", self.durability.check(&self.settings))?;
        if self
            .integrity
            .0
            .last()
            .is_some_and(|step| !step.client.is_empty() && step.ok.is_empty())
        {
            return refuse(
                "integrity",
                "`ok` is needed to recognize the result for intact data, as in `ok: {json: ok}`",
            );
        }
        Ok(())
    }

    /// Checks the sections that consist of an operator's procedures.
    fn check_procedures(&self) -> Checked {
        for (path, procedure) in self.procedures() {
            let own: &[&[&str]] = match path {
                "backup.full" => &[&["backup", "backup.number"]],
                "backup.incremental" => &[&["backup", "backup.number", "base"]],
                "backup.restore" | "backup.load" => &[&["backup"]],
                "snapshots.take" | durability::SYNC | durability::INTEGRITY => &[],
                "wipe.prepare" | "snapshots.stranded.repair" => &[&LEADER],
                _ => &[&TARGET],
            };
            at_path(path, steps::check(procedure, &self.node_names(own)))?;
            if self.client.is_none() && procedure.iter().any(|step| !step.client.is_empty()) {
                return refuse(path, "`client` needs a client program");
            }
        }
        let into_owned_path = |(path, problem): (&str, String)| (path.to_owned(), problem);
        if let Some(snapshots) = &self.snapshots {
            snapshots.check().map_err(into_owned_path)?;
            if snapshots.repairs_by_wipe() && self.wipe.is_none() && self.members.is_none() {
                let problem = "`wipe` needs the section `wipe` or `members`; with `wipe: {}` the server just restarts";
                return refuse(crate::described::snapshots::REPAIR, problem);
            }
            check_templates("snapshots.retains", &snapshots.retains, &self.names(&[]))?;
        }
        if let Some(tuning) = &self.tuning {
            tuning
                .check(&self.settings, &self.node_names(&[]))
                .map_err(into_owned_path)?;
        }
        if let Some(members) = &self.members {
            members.check().map_err(into_owned_path)?;
        } else if self.wipe.as_ref().is_some_and(|wipe| wipe.replace) {
            return refuse("wipe.replace", "this field needs the section `members`");
        }
        let backup = self.backup.as_ref();
        backup.map_or(Ok(()), |backup| {
            backup.check(&self.settings).map_err(into_owned_path)
        })
    }

    /// Checks the requests of each operation that precede its last one.
    fn check_lookups(&self) -> Checked {
        for (name, own) in operations::all() {
            let (path, lookups) = (&format!("operations.{name}"), self.lookups(name));
            let known = self.node_names(&[&OPERATION, own]);
            let requests = lookups.iter().chain(self.request(name));
            for (position, request) in requests.enumerate() {
                let known = |name: &Placeholder| match name.name.strip_prefix(PREVIOUS) {
                    Some(_) if position == 0 => Err(format!(
                        "`{{{}}}` needs a request before this one",
                        name.name
                    )),
                    Some(selector) => selector.parse::<Selector>()?.check(&known),
                    None => known(name),
                };
                check_requests(path, [request], &known)?;
            }
            self.check_completeness(name, own)?;
            let is_more_than_read = |request: &Request| {
                !request.command.is_empty()
                    || !request.client.is_empty()
                    || request.events.is_some()
                    || request.value.is_some()
            };
            if lookups.iter().any(is_more_than_read) {
                let problem = "the requests before the last one are network requests without `value`. \
                               The next one selects from their response, as in `{previous.json.version}`";
                return refuse(path, problem);
            }
        }
        Ok(())
    }

    /// Rejects an operation that drops its argument or its result, because every history of it would look like a violation.
    fn check_completeness(&self, name: &str, arguments: &[&str]) -> Checked {
        let (path, Some(request)) = (&format!("operations.{name}"), self.request(name)) else {
            return Ok(());
        };
        if operations::WITH_RESULT.contains(&name) && request.value.is_none() {
            return refuse(
                path,
                "`value` is needed to select the result from the response, as in `value: json.value`",
            );
        }
        for written in arguments
            .iter()
            .filter(|name| ["value", "to"].contains(name))
        {
            if !request.uses(|name| name == *written) {
                return refuse(path, format!("the request never sends `{{{written}}}`"));
            }
        }
        Ok(())
    }

    fn check_tasks(&self) -> Checked {
        let tasks = self.maintenance.iter().map(|task| ("maintenance", task));
        let traffic = self.traffic.iter().map(|task| ("traffic", task));
        for (section, (name, task)) in tasks.chain(traffic) {
            let path = &format!("{section}.{name}");
            if section == "traffic" && (name.is_empty() || !name.chars().all(is_plain)) {
                return refuse(path, PLAIN_NAME);
            }
            let known = self.node_names(&[task.target.map_or(&[], |_| &TARGET)]);
            at_path(
                path,
                task.check(&self.settings, self.client.is_some(), &known),
            )?;
        }
        Ok(())
    }

    fn check_digest(&self) -> Checked {
        for (name, steps) in &self.digest {
            let path = &format!("digest.{name}");
            at_path(path, steps::check(&steps.0, &self.node_names(&[])))?;
            if steps.0.last().is_none_or(|step| step.value.is_none()) {
                return refuse(
                    path,
                    "the last request needs a `value`, which selects what is compared",
                );
            }
            if self.client.is_none() && steps.0.iter().any(|step| !step.client.is_empty()) {
                return refuse(path, "`client` needs a client program");
            }
        }
        Ok(())
    }

    fn check_cluster(&self) -> Checked {
        if let Some(detection) = &self.cluster.failure_detection {
            check_templates(
                "cluster.failure-detection",
                detection.templates(),
                &self.names(&[]),
            )?;
        }
        check_templates("cluster.replicas", &self.cluster.replicas, &self.names(&[]))
    }

    fn check_nodes(&self) -> Checked {
        let known = self.node_names(&[]);
        let is_host_name = |name: &str| !name.is_empty() && name.chars().all(is_plain);
        for (index, entry) in self.nodes.0.iter().enumerate() {
            let path = &format!("nodes[{index}]");
            if self.image_name().is_none() {
                return refuse("nodes", "this section needs an `image` or a `root`");
            }
            if let Some(name) = entry.names().find(|name| !is_host_name(name)) {
                return refuse(path, format!("{name:?} is not a host name"));
            }
            if entry.repeat && index + 1 < self.nodes.0.len() {
                return refuse(path, "only the last entry can have `repeat`");
            }
            if !entry.mounts.keys().all(|path| is_mount_point(path)) {
                return refuse(
                    path,
                    "each key of `mounts` must be an absolute path in the image, such as /var/lib/db",
                );
            }
            check_templates(path, entry.templates(), &known)?;
        }
        Ok(())
    }

    fn check_image(&self) -> Checked {
        let (server, has_no_image) = (&self.server, self.image_name().is_none());
        if self.image.is_some() && self.root.is_some() {
            refuse("root", "set either `image` or `root`, not both")
        } else if self.root.as_deref() == Some("") {
            refuse("root", "expected the path of a directory")
        } else if has_no_image && server.entrypoint.is_some() {
            refuse("server.entrypoint", "this field needs an `image`")
        } else if has_no_image && !server.mounts.is_empty() {
            refuse("server.mounts", "this field needs an `image` or a `root`")
        } else if !server.mounts.keys().all(|path| is_mount_point(path)) {
            let problem = "each key must be an absolute path in the image, such as /var/lib/db";
            refuse("server.mounts", problem)
        } else {
            Ok(())
        }
    }

    fn check_settings(&self) -> Checked {
        for (name, setting) in &self.settings {
            let path = |field| format!("settings.{name}{field}");
            let accept = |value: &Template| setting.accept(&value.fill(&EmptyResolver)?);
            let default = (setting.default_in(".")).map_err(|problem| (path(""), problem))?;
            at_path(&path(".default"), setting.accept(&default))?;
            at_path(&path(".variable"), setting.accept(&setting.default_text))?;
            at_path(&path(".try"), setting.to_try.iter().try_for_each(accept))?;
            if !setting.is_fixed() {
                // A stock value that is never applied is only shown, so it may be a description.
                if !setting.keep_default {
                    at_path(&path(".stock"), setting.stock.iter().try_for_each(accept))?;
                }
            }
            let is_value = |name: &Placeholder| match name.name.as_str() {
                "value" => Ok(()),
                other => Err(format!("it can use `{{value}}`, not `{{{other}}}`")),
            };
            at_path(
                &path(".line"),
                setting
                    .line
                    .iter()
                    .try_for_each(|line| line.check(&is_value)),
            )?;
            at_path(&path(".draw"), setting.draw.iter().try_for_each(accept))?;
        }
        Ok(())
    }

    fn check_client(&self) -> Checked {
        let Some(client) = &self.client else {
            return Ok(());
        };
        if client.program.is_empty() && self.library.is_none() {
            return refuse("client.program", "the command must not be empty");
        }
        if let Some(name) = client
            .operations
            .iter()
            .find(|name| self.operations.contains_key(*name))
        {
            let problem =
                format!("`{name}` also has a request under `operations`; remove one of them");
            return refuse("client.operations", problem);
        }
        if client.operations.is_empty() && self.operations.is_empty() {
            return refuse("client", "list the program's `operations`");
        }
        let in_list = self.names(&[&STATIC, &CLUSTER, &PEER]);
        let lists = self.server.lists.iter();
        let lists = lists
            .filter(|(_, list)| list.of == ListScope::All && list.each.check(&in_list).is_ok());
        let lists = Vec::from_iter(lists.map(|(name, _)| name.as_str()));
        let (in_cluster, on_node) = (
            self.names(&[&STATIC, &CLUSTER, &lists]),
            self.node_names(&[]),
        );
        let known = |name: &Placeholder| match (in_cluster(name), on_node(name)) {
            (Err(_), Ok(())) => Err(format!(
                "`{{{}}}` differs between nodes, but a client program serves all nodes; each request has `node` and \
                 `address`",
                name.name
            )),
            (checked, _) => checked,
        };
        check_templates("client.program", &client.program, &known)?;
        if client.parallel == 0 {
            let problem = "`parallel` must be at least 1";
            return refuse("client.program", problem);
        }
        Ok(())
    }

    fn check_operations(&self) -> Checked {
        if self.operations.is_empty() && self.client.is_none() && self.maelstrom.is_none() {
            let problem = "define a request for each operation, or a client program";
            return refuse("operations", problem);
        }
        for (name, Operation { request, .. }) in &self.operations {
            let path = &format!("operations.{name}");
            if !operations::names().contains(&name.as_str()) {
                let known = suggestion(name, &operations::names());
                return refuse(path, format!("no such operation{known}"));
            }
            let wants_progress = name == WATCH_PROGRESS.0;
            if request.events.is_some() != (name == "watch" || wants_progress) {
                let problem = "`watch` needs `events`, which no other operation accepts";
                return refuse(path, problem);
            }
            if request
                .events
                .iter()
                .any(|events| events.has_progress() != wants_progress)
            {
                let problem =
                    "`watch-progress` needs `events.progress`, which `watch` does not accept";
                return refuse(path, problem);
            }
        }
        Ok(())
    }

    fn check_local_reads(&self) -> Checked {
        for (name, request) in &self.local_reads {
            let path = &format!("local-reads.{name}");
            if self
                .client
                .iter()
                .any(|client| client.local_reads.contains(name))
            {
                return refuse(
                    path,
                    "`client.local-reads` lists this read too; remove one of them",
                );
            }
            if !LOCAL_READS.contains(&name.as_str()) {
                return refuse(path, "no such read; known: read, list, elements");
            }
            if request.value.is_none() {
                let problem =
                    "`value` is needed to select the value that was read from the response";
                return refuse(path, problem);
            }
            check_requests(path, [request], &self.node_names(&[&OPERATION]))?;
        }
        let mut client_reads = self.client.iter().flat_map(|client| &client.local_reads);
        if let Some(name) = client_reads.find(|name| !CLIENT_LOCAL_READS.contains(&name.as_str())) {
            let problem = format!("`{name}` is not a read; known: read, list");
            return refuse("client.local-reads", problem);
        }
        Ok(())
    }

    /// Checks that `command` and `client` requests appear only where they are supported.
    fn check_local_requests(&self) -> Checked {
        let is_local =
            |request: &Request| !request.command.is_empty() || !request.client.is_empty();
        let operations = self.operations.iter();
        let operations =
            operations.map(|(name, operation)| ("operations", name, &operation.request));
        let reads = self.local_reads.iter();
        let reads = reads.map(|(name, request)| ("local-reads", name, request));
        for (section, name, request) in operations.chain(reads) {
            if is_local(request) {
                let problem = "an operation must be a network request; for anything else, write a client program";
                return refuse(&format!("{section}.{name}"), problem);
            }
        }
        let server = &self.server;
        let own = [
            ("server.bootstrap", &server.bootstrap.0[..]),
            ("server.ready", &server.ready.0),
            ("server.status", &server.status.0),
            ("server.transfer", server.transfer.as_slice()),
        ];
        for (path, requests) in own {
            if self.client.is_none() && requests.iter().any(|request| !request.client.is_empty()) {
                return refuse(path, "`client` needs a client program");
            }
            if path == "server.status" && requests.iter().any(|request| !request.command.is_empty())
            {
                let problem =
                    "the status is polled too often for a `command`; use a request or `client`";
                return refuse(path, problem);
            }
        }
        Ok(())
    }

    fn check_server(&self) -> Checked {
        let server = &self.server;
        let on_node = &self.node_names(&[]);
        check_templates("server.start", &server.start, on_node)?;
        let entrypoint = server.entrypoint.iter().flatten();
        check_templates("server.entrypoint", entrypoint, on_node)?;
        check_templates("server.mounts", server.mounts.values(), on_node)?;
        let commands = server.prepare.iter().chain(server.helpers.values());
        let all = server.start.iter().chain(commands.flatten());
        let mut names = all.chain(server.node_templates()).flat_map(Template::names);
        if server.addresses == Addresses::PerPeer && names.any(|name| name.name == "first.addr") {
            let problem = "with `per-peer` addresses servers must reach the first one at `{first:PORT}`; `{first.addr}` \
                           would bypass the proxies that cut their links";
            return refuse("server.addresses", problem);
        }
        check_templates("server.version", &server.version, on_node)?;
        check_templates("server.jar", &server.jar, &self.names(&[&STATIC]))?;
        if let Some(late) = server.slow_response_threshold
            && !(1..=30_000).contains(&late.0.as_millis())
        {
            return refuse(
                "server.slow-response-threshold",
                "must be between 1ms and 30s",
            );
        }
        check_templates("server.retained-entries", &server.retained_entries, on_node)?;
        for (i, command) in server.prepare.iter().enumerate() {
            check_templates(&format!("server.prepare[{i}]"), command, on_node)?;
        }
        for (name, command) in &server.helpers {
            check_templates(&format!("server.helpers.{name}"), command, on_node)?;
        }
        for (name, text) in &server.files {
            check_templates(&format!("server.files.{name}"), [text], on_node)?;
        }
        for (name, text) in &server.environment {
            check_templates(&format!("server.environment.{name}"), [text], on_node)?;
        }
        for (name, list) in &server.lists {
            let known = self.names(&[&NODE, &PEER]);
            check_templates(&format!("server.lists.{name}"), [&list.each], &known)?;
        }
        // An entry of `first-or-others` shadows the list of the same name, and must not expand to itself.
        let lists = server
            .lists
            .keys()
            .filter(|name| !server.first_or_others.contains_key(*name));
        let in_text = self.names(&[&NODE, &Vec::from_iter(lists.map(String::as_str))]);
        for (name, text) in &server.first_or_others {
            let both = [&text.first, &text.others];
            check_templates(&format!("server.first-or-others.{name}"), both, &in_text)?;
        }
        if let Some(InOrder::After(request)) = &server.in_order {
            check_requests("server.in-order", [request.as_ref()], on_node)?;
        }
        let with_target = self.node_names(&[&TARGET]);
        at_path(
            "server.bootstrap",
            steps::check(&server.bootstrap.0, &with_target),
        )?;
        check_requests("server.ready", &server.ready.0, on_node)?;
        check_requests("server.status", &server.status.0, on_node)?;
        check_requests("server.transfer", &server.transfer, &with_target)
    }

    /// Like [`Self::names`], and also accepts everything that has a value on a node.
    pub(super) fn node_names(
        &self,
        more: &[&[&str]],
    ) -> impl Fn(&Placeholder) -> Result<(), String> + use<> {
        let defined = self
            .server
            .lists
            .keys()
            .chain(self.server.first_or_others.keys());
        let mut defined = Vec::from_iter(defined.map(String::as_str));
        if self.has_bucket() {
            defined.extend(object_storage::PLACEHOLDERS);
        }
        if self
            .tls
            .as_ref()
            .is_some_and(tls::Section::generates_certificates)
        {
            defined.extend(tls::FILES.map(|(name, _)| name));
        }
        self.names(&[&more.concat(), &NODE, &defined])
    }

    /// Returns a check that accepts only these placeholders and the settings.
    pub(super) fn names(
        &self,
        known: &[&[&str]],
    ) -> impl Fn(&Placeholder) -> Result<(), String> + use<> {
        let mut known = Vec::from_iter(known.concat().into_iter().map(str::to_owned));
        known.extend(self.settings.keys().map(|key| format!("set.{key}")));
        move |Placeholder { name, port, .. }| {
            let is_on_node = || known.iter().any(|known| known == "addr");
            if known.contains(name) || nodes::address_index(name).is_some() && is_on_node() {
                return match port {
                    Some(port) if !ADDRESSES.contains(&name.as_str()) => Err(format!(
                        "`{{{name}}}` cannot have a port; write `{{{name}}}:{port}`, or `{{addr:{port}}}` for the node's address"
                    )),
                    None if name == "first" => Err("`{first}` needs a port, as in `{first:8080}`; the address alone is `{first.addr}`".into()),
                    _ => Ok(()),
                };
            }
            if tls::FILES.iter().any(|(file, _)| file == name) && is_on_node() {
                return Err(format!(
                    "`{{{name}}}` needs the section `tls` without an `authority` of your own, such as `tls: {{}}`"
                ));
            }
            let known = suggestion(name, &Vec::from_iter(known.iter().map(String::as_str)));
            Err(format!("`{{{name}}}` is not defined here{known}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Description;

    const STORE: &str =
        "system: a\nport: 1\nserver: {start: [a]}\noperations: {read: {get: /, value: json}}\n";

    #[test]
    fn an_unknown_placeholder_in_a_variable_is_rejected_with_its_location() {
        let text = "system: a\nport: 1\nserver:\n  start: [a]\n  environment:\n    ID: '{nod}'";
        let refusal = Description::parse(text, "a.yaml").unwrap_err();
        let expected = "a.yaml:6:9: server.environment.ID: `{nod}` is not defined here";
        assert!(refusal.to_string().starts_with(expected), "{refusal}");
    }

    #[test]
    fn mistakes_in_sections_are_refused_with_their_line() {
        for (section, named) in [
            ("log: {}", "logs"),
            ("logs: {forbids: [a]}", "forbid"),
            ("nodes: [{aliases: [a]}]", "needs an `image`"),
            ("nodes: [{aliases: ['a b']}]\nimage: a", "not a host name"),
            ("nodes: [{repeat: true}, {}]\nimage: a", "only the last"),
            ("nodes: [{mounts: {a: b}}]\nimage: a", "absolute"),
            (
                "nodes: [{start: ['{nodes.0.addr}']}]\nimage: a",
                "is not defined here",
            ),
            ("cluster: {restart: everyone}", "all-nodes"),
            ("logs: {allow: ['']}", "non-empty"),
            (
                "logs: {background: [{failed: a, succeeded: ''}]}",
                "non-empty",
            ),
            ("snapshots: {installed: ['']}", "non-empty"),
            ("snapshots: {retains: much}", "not a size"),
            (
                "snapshots: {stranded: {logs: [a], repair: wipe}}",
                "needs the section `wipe`",
            ),
            (
                "snapshots: {stranded: {logs: [a], repair: erase}}",
                "expected `wipe`",
            ),
            (
                "snapshots: {stranded: {logs: [a], repair: {got: /}}}",
                "`got`",
            ),
            (
                "snapshots: {take: {get: '/{target}'}}",
                "`{target}` is not defined here",
            ),
            (
                "members: {list: {get: /}, remove: {get: /}}",
                "`value` is needed",
            ),
            ("wipe: {replace: true}", "needs the section `members`"),
            ("wipe: {finish: {client: [a]}}", "needs a client program"),
            ("backup: {full: {get: /}}", "`restore` or `load`"),
            (
                "backup: {full: {get: /}, restore: {get: /}}",
                "must be a `command`",
            ),
            (
                "backup: {full: {get: '/{base}'}, load: {get: /}}",
                "`{base}` is not defined here",
            ),
        ] {
            let error = Description::parse(&format!("{STORE}{section}"), "a.yaml").unwrap_err();
            let error = error.to_string();
            assert!(
                error.starts_with("a.yaml:5:") && error.contains(named),
                "{error}"
            );
        }
    }
}

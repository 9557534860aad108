//! Validates what requests share, and what can be checked only across all of them: TLS, credentials and gRPC calls.

use super::checks::{Checked, OPERATION, STATIC, at_path, check_templates, refuse};
use super::{Description, Request};
use crate::described::endpoint::header_name;
use crate::described::{grpc, operations};
use serde::Deserialize;
use serde_yaml::Value;

/// The fields whose content is the user's data, and may look like anything.
const DATA_FIELDS: [&str; 6] = ["body", "json", "fields", "each", "defaults", "draw"];

/// Returns every map of a document that may be a request, with its path.
fn maps<'a>(value: &'a Value, path: &str, found: &mut Vec<(String, &'a Value)>) {
    match value {
        Value::Sequence(items) => {
            for (index, item) in items.iter().enumerate() {
                maps(item, &format!("{path}[{index}]"), found);
            }
        }
        Value::Mapping(fields) => {
            found.push((path.trim_start_matches('.').to_owned(), value));
            for (name, field) in fields {
                if let Some(name) = name.as_str().filter(|name| !DATA_FIELDS.contains(name)) {
                    maps(field, &format!("{path}.{name}"), found);
                }
            }
        }
        _ => {}
    }
}

impl Description {
    pub(super) fn check_shared(&self) -> Checked {
        let on_node = self.node_names(&[]);
        for (name, value) in &self.headers {
            let path = &format!("headers.{name}");
            at_path(path, header_name(name).map(drop))?;
            check_templates(path, [value], &on_node)?;
        }
        if let Some(auth) = &self.auth {
            check_templates("auth", auth.user.iter().chain([&auth.password]), &on_node)?;
        }
        if let Some(tls) = &self.tls {
            at_path("tls", tls.check(&on_node, &self.names(&[&STATIC])))?;
        }
        if self.port_step > 0 && (self.is_library() || self.maelstrom.is_some()) {
            return refuse("port-step", "this store has no ports of its own");
        }
        let own = Vec::from_iter(operations::all().flat_map(|(_, own)| own).copied());
        let in_operation = self.node_names(&[&OPERATION, &own]);
        let mut refusals = self.fail.0.iter();
        at_path(
            "fail",
            refusals.try_for_each(|fail| fail.check(&in_operation)),
        )?;
        self.check_each_map(|map| match (map["tls"].as_bool(), &self.tls) {
            (Some(true), None) if Request::deserialize(map).is_ok() => {
                Err("`tls: true` needs the section `tls`".into())
            }
            _ => Ok(()),
        })?;
        // The files of a schema can be read only once the description's directory is known.
        if self.grpc.is_none() {
            self.check_calls()?;
        }
        Ok(())
    }

    /// Compiles the `.proto` files, if there are any, and checks the calls against them.
    pub(super) fn compile_schema(&mut self) -> Checked {
        let Some(section) = &self.grpc else {
            return Ok(());
        };
        let schema = section.compile(&self.directory);
        self.schema = Some(schema.map_err(|problem| ("grpc.proto".to_owned(), problem))?);
        self.check_calls()
    }

    fn check_calls(&self) -> Checked {
        self.check_each_map(|map| match grpc::Call::deserialize(map) {
            Ok(call) if call.method.starts_with('/') => call.check_fields(self.schema.as_ref()),
            _ => Ok(()),
        })
    }

    /// Requests appear in many sections, so they are found in the document and not in its types.
    fn check_each_map(&self, check: impl Fn(&Value) -> Result<(), String>) -> Checked {
        let file: Value = serde_yaml::from_str(&self.text).unwrap_or_default();
        let mut found = Vec::new();
        maps(&file, "", &mut found);
        found
            .into_iter()
            .try_for_each(|(path, map)| at_path(&path, check(map)))
    }
}

//! The former names of a description's fields and values, which users' files and stored runs may still have.
//!
//! The parser accepts them through `#[serde(alias)]`. This table lets an error find the line of a field under either name.

use super::Description;
use serde_json::Value;
use text::yaml::Renamed;

pub(super) const RENAMED: Renamed = Renamed::new(&[
    ("maintenance", "upkeep"),
    ("local-reads", "own"),
    ("cli-commands", "by-hand"),
    ("timestamps", "stamps"),
    ("bootstrap", "form"),
    ("first-or-others", "texts"),
    ("startup-timeout", "answers-within"),
    ("slow-response-threshold", "late-after"),
    ("retained-entries", "keeps-entries"),
    ("retained-entries-since", "keeps-entries-since"),
    ("is-leader", "leads"),
    ("reports", "tells"),
    ("snapshots-installed", "images-received"),
    ("unprivileged", "ordinary"),
    ("per-peer", "own"),
]);

impl Description {
    /// Returns the file as JSON, with the current name of every field and value. Scripts read this form.
    pub fn to_json(&self) -> Result<Value, serde_yaml::Error> {
        let mut file: Value = serde_yaml::from_str(&self.text)?;
        for section in ["", "/server", "/client"] {
            file.pointer_mut(section).into_iter().for_each(rename_keys);
        }
        for (field, current) in [
            ("/server/user", "unprivileged"),
            ("/server/addresses", "per-peer"),
        ] {
            if let Some(value) = file.pointer_mut(field)
                && value.as_str() == RENAMED.former(current)
            {
                *value = current.into();
            }
        }
        let status = match file.pointer_mut("/server/status") {
            Some(Value::Array(requests)) => Vec::from_iter(requests),
            request => Vec::from_iter(request),
        };
        for request in status {
            rename_keys(request);
            request.get_mut("reports").into_iter().for_each(rename_keys);
        }
        Ok(file)
    }
}

fn rename_keys(section: &mut Value) {
    if let Value::Object(fields) = section {
        for (name, value) in std::mem::take(fields) {
            fields.insert(RENAMED.current(&name).to_owned(), value);
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A description that uses every current name.
    pub const CURRENT: &str = "
        system: a
        port: 1
        maintenance: {vacuum: {command: [a]}}
        cli-commands: {read: 'get {key}'}
        operations: {read: {get: /, value: json}}
        local-reads: {read: {get: /local, value: json}}
        server:
          start: [a]
          user: unprivileged
          addresses: per-peer
          bootstrap: {post: /init}
          first-or-others: {join: {first: a, others: b}}
          startup-timeout: 20s
          slow-response-threshold: 1s
          retained-entries: [5]
          retained-entries-since: {'2.0': 7}
          status: {get: /, is-leader: {text: a}, reports: {snapshots-installed: json.n}}";
    const FORMER: &str = "
        system: a
        port: 1
        upkeep: {vacuum: {command: [a]}}
        by-hand: {read: 'get {key}'}
        operations: {read: {get: /, value: json}}
        own: {read: {get: /local, value: json}}
        server:
          start: [a]
          user: ordinary
          addresses: own
          form: {post: /init}
          texts: {join: {first: a, others: b}}
          answers-within: 20s
          late-after: 1s
          keeps-entries: [5]
          keeps-entries-since: {'2.0': 7}
          status: {get: /, leads: {text: a}, tells: {images-received: json.n}}";

    fn with_client(fields: &str) -> String {
        format!(
            "{{system: a, port: 1, server: {{start: [a]}}, client: {{program: [a], operations: [read], {fields}}}}}"
        )
    }

    #[test]
    fn former_and_current_names_give_the_same_description() {
        for (current, former) in [
            (CURRENT.to_owned(), FORMER.to_owned()),
            (
                with_client("local-reads: [read], timestamps: true"),
                with_client("own: [read], stamps: true"),
            ),
        ] {
            let [mut new, mut old] =
                [&current, &former].map(|text| Description::parse(text, "a.yaml").unwrap());
            let expected: Value = serde_yaml::from_str(&current).unwrap();
            for description in [&mut new, &mut old] {
                assert_eq!(description.to_json().unwrap(), expected);
                description.text.clear();
            }
            assert_eq!(format!("{new:?}"), format!("{old:?}"));
        }
    }

    #[test]
    fn errors_use_current_names_and_locate_former_ones() {
        let error = |from, to| {
            Description::parse(&FORMER.replace(from, to), "a.yaml")
                .unwrap_err()
                .to_string()
        };
        let too_slow = error("late-after: 1s", "late-after: 5m");
        assert!(
            too_slow.starts_with("a.yaml:15:23: server.slow-response-threshold: "),
            "{too_slow}"
        );
        let typo = error("tells", "tellz");
        assert!(
            typo.ends_with("`is-leader`, `reports`; did you mean `reports`?"),
            "{typo}"
        );
    }
}

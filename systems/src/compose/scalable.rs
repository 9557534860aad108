//! Finds one template for all servers, so that a description works with any number of nodes.
//!
//! The template calls the servers `n1`, `n2` and so on. That is only right if every mention of a server changes with it, so
//! any doubt ends the search, and the caller keeps the services as they are written.

use super::hosts::{Launch, Part, escaped, words};
use super::service::Service;
use itertools::Itertools;
use serde_yaml::{Mapping, Value};
use std::collections::HashSet;

/// Possible separators between the members of a list.
const JOINS: [&str; 3] = [",", ";", " "];

pub struct Scalable {
    /// The template of all servers, or of all but the first.
    pub launch: Launch<String>,
    /// Whether the first server stays as it is written, and the others join it.
    pub first_is_special: bool,
    /// The `server.lists` that the template uses.
    pub lists: Mapping,
}

/// A server's index, with one of its texts or with the list member that refers to that server.
type Row<'a> = (usize, &'a [Part]);

/// Returns a template that fits all servers, if there is one. `files` are the contents of all mounted files.
pub fn find(
    servers: &[Service],
    launches: &[Launch<Vec<Part>>],
    files: &[&str],
) -> Option<Scalable> {
    if servers.len() < 2 {
        return None;
    }
    let all = || {
        let found = template(launches, 0).filter(|found| !found.lists.is_empty())?;
        can_rename(servers, servers, files).then_some(found)
    };
    let star_template = || {
        let mentions = |launch: &Launch<Vec<Part>>| {
            let indexes = launch.texts().flatten().filter_map(|part| match part {
                Part::Name(index, _) | Part::Address(index) => Some(*index),
                Part::Text(_) => None,
            });
            HashSet::<usize>::from_iter(indexes)
        };
        // With a single follower, its number could not be distinguished from a constant.
        let is_star = servers.len() > 2
            && mentions(&launches[0]).iter().all(|index| *index == 0)
            && mentions(&launches[1]).contains(&0);
        (is_star && can_rename(&servers[1..], servers, files)).then(|| template(launches, 1))?
    };
    all().or_else(star_template)
}

/// Returns whether the names of `renamed` occur only as whole words, which the template can replace.
fn can_rename(renamed: &[Service], servers: &[Service], files: &[&str]) -> bool {
    let names: HashSet<&str> = renamed
        .iter()
        .flat_map(|server| server.names.iter().chain(&server.addresses))
        .map(String::as_str)
        .collect();
    let is_within = |word: &str| {
        word.split(['.', '_'])
            .chain(word.split('.'))
            .chain(word.split('-'))
            .any(|fragment| names.contains(fragment))
    };
    let texts = || servers.iter().flat_map(Service::texts);
    let in_files = files
        .iter()
        .flat_map(|text| words(text))
        .any(|word| names.contains(word) || is_within(word));
    let in_longer_words = texts()
        .flat_map(|text| words(text))
        .any(|word| !names.contains(word) && is_within(word));
    // `db{1...4}` names servers too, and a script may derive an id from its host name.
    let is_computed = |text: &str| {
        text.contains("..")
            || renamed[0].hostname.is_some() && text.to_lowercase().contains("hostname")
    };
    let is_node_id = |name: &String| {
        name.strip_prefix('n')
            .is_some_and(|number| number.parse::<usize>().is_ok())
    };
    !in_files
        && !in_longer_words
        && !texts().any(|text| is_computed(text))
        && !servers
            .iter()
            .flat_map(|server| &server.names)
            .any(is_node_id)
}

/// Returns the template that fits the servers from index `from` on.
fn template(launches: &[Launch<Vec<Part>>], from: usize) -> Option<Scalable> {
    let shapes = launches[from..]
        .iter()
        .map(|launch| launch.with_texts(std::iter::repeat(())));
    let shape = shapes.dedup().exactly_one().ok()?;
    let texts = Vec::from_iter(launches.iter().map(|launch| Vec::from_iter(launch.texts())));
    let mut lists = Mapping::new();
    let columns = (0..shape.texts().count()).map(|at| {
        let rows =
            Vec::from_iter((from..launches.len()).map(|index| (index, &texts[index][at][..])));
        pattern(&rows, ["{node}", "{number}", "{addr}"])
            .or_else(|| (from == 0).then(|| list(&rows, &mut lists))?)
    });
    let launch = shape.with_texts(columns.collect::<Option<Vec<_>>>()?);
    Some(Scalable {
        launch,
        first_is_special: from > 0,
        lists,
    })
}

/// Returns the text that yields every row, if they differ only in the name, number and address of their server.
fn pattern(rows: &[Row], [name, number, address]: [&str; 3]) -> Option<String> {
    let (_, first) = rows[0];
    if rows.iter().any(|(_, parts)| parts.len() != first.len()) {
        return None;
    }
    let keeps_first_name = rows.iter().all(|(index, _)| *index > 0);
    let mut text = String::new();
    for (at, part) in first.iter().enumerate() {
        let all = |fits: &dyn Fn(usize, &Part) -> bool| {
            rows.iter().all(|(index, parts)| fits(*index, &parts[at]))
        };
        let is_constant = all(&|_, other| other == part);
        let follows_slash = |distance: usize| at >= distance && first[at - distance].is("/");
        let has_port = first.get(at + 1).is_some_and(|next| next.is(":"));
        let is_in_path = !has_port
            && (follows_slash(1) && !follows_slash(2)
                || first.get(at + 1).is_some_and(|next| next.is("/")) && !follows_slash(1));
        match part {
            Part::Text(plain) if is_constant => text += &escaped(plain),
            Part::Text(_) if all(&|index, other| other.is(&(index + 1).to_string())) => {
                text += number
            }
            Part::Name(0, _) if is_constant && (keeps_first_name || has_port) => {
                text += &part.literal()
            }
            Part::Name(..)
                if !is_in_path
                    && all(
                        &|index, other| matches!(other, Part::Name(own, _) if *own == index),
                    ) =>
            {
                text += name
            }
            Part::Address(0) if is_constant => text += "{first.addr}",
            Part::Address(_) if all(&|index, other| *other == Part::Address(index)) => {
                text += address
            }
            _ => return None,
        }
    }
    Some(text)
}

/// Returns a text with a new entry of `lists`, if every row lists all servers, or all but its own.
fn list(rows: &[Row], lists: &mut Mapping) -> Option<String> {
    let (_, first) = rows[0];
    let after_option = first
        .iter()
        .position(|part| part.is("="))
        .filter(|_| first[0].is("-"))
        .map(|at| at + 1);
    let after_scheme = first
        .windows(2)
        .position(|pair| pair.iter().all(|part| part.is("/")))
        .map(|at| at + 2);
    let starts = [Some(0), after_option, after_scheme].into_iter().flatten();
    itertools::iproduct!(starts, JOINS, ["all", "others"]).find_map(|(start, join, of)| {
        let (mut prefixes, mut members) = (Vec::new(), Vec::new());
        for &(own, parts) in rows {
            let (prefix, rest) = parts.split_at_checked(start)?;
            let peers =
                Vec::from_iter((0..rows.len()).filter(|index| of == "all" || *index != own));
            let listed = Vec::from_iter(rest.split(|part| part.is(join)));
            if listed.len() != peers.len() || peers.len() < 2 {
                return None;
            }
            prefixes.push((own, prefix));
            members.extend(peers.into_iter().zip(listed));
        }
        let prefix = pattern(&prefixes, ["{node}", "{number}", "{addr}"])?;
        let each = pattern(&members, ["{peer}", "{peer.number}", "{peer.addr}"])?;
        if !each.contains("{peer}") && !each.contains("{peer.addr}") {
            return None;
        }
        let fields = [("each", each.as_str()), ("join", join), ("of", of)];
        let fields = fields.into_iter().filter(|field| *field != ("of", "all"));
        let name = match lists.len() {
            0 => "peers".to_owned(),
            before => format!("peers-{}", before + 1),
        };
        let list = Value::Mapping(
            fields
                .map(|(field, text)| (field.into(), text.into()))
                .collect(),
        );
        lists.insert(name.as_str().into(), list);
        Some(format!("{prefix}{{{name}}}"))
    })
}

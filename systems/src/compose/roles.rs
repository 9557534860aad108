//! Decides which services are the servers under test.
//!
//! A description runs one image, and clients talk to every node. So the servers are the services of one image and one role.

use super::Result;
use super::project::Project;
use super::secrets::is_marker;
use super::service::Service;
use itertools::Itertools;

/// Words in the names of services that are not servers, even if they have the servers' image.
const JOBS: [&str; 7] = [
    "init",
    "setup",
    "bootstrap",
    "creator",
    "client",
    "cli",
    "sentinel",
];
/// Programs that do not indicate the role of a service.
const WRAPPERS: [&str; 6] = ["sh", "bash", "ash", "env", "tini", "dumb-init"];

/// Maximum number of servers. Their mounts and names are compared with each other.
const MAX_SERVERS: usize = 100;

pub struct Roles {
    /// One for each container.
    pub servers: Vec<Service>,
    /// The active services that are left out.
    pub others: Vec<Service>,
}

pub fn names<'a>(services: impl IntoIterator<Item = &'a Service>, separator: &str) -> String {
    services
        .into_iter()
        .map(|service| &service.name)
        .unique()
        .join(separator)
}

/// Separates the servers from the other services. `server_names` lists the servers, if the user has named them.
pub fn choose(
    project: &Project,
    server_names: &[String],
    notes: &mut Vec<String>,
) -> Result<Roles> {
    let all = &project.services;
    if let Some(unknown) = server_names
        .iter()
        .find(|name| all.iter().all(|candidate| candidate.name != **name))
    {
        return Err(format!(
            "it has no service `{unknown}`; known: {}",
            names(all, ", ")
        ));
    }
    let is_enabled = |profile: &String| {
        project
            .profiles
            .iter()
            .any(|active| active == profile || active == "*")
    };
    let (active, inactive): (Vec<&Service>, Vec<&Service>) = all.iter().partition(|candidate| {
        server_names.contains(&candidate.name)
            || candidate.replicas > 0
                && (candidate.profiles.is_empty() || candidate.profiles.iter().any(is_enabled))
    });
    if !inactive.is_empty() {
        notes.push(format!(
            "these services are not started by default (`profiles` or `scale`) and are left out: {}; --service or COMPOSE_PROFILES enables them",
            names(inactive, ", ")
        ));
    }
    let chosen = if server_names.is_empty() {
        let candidates = active
            .iter()
            .copied()
            .filter(|candidate| !is_job(candidate, all));
        guess(candidates.collect(), all, notes)?
    } else {
        Vec::from_iter(
            active
                .iter()
                .copied()
                .filter(|candidate| server_names.contains(&candidate.name)),
        )
    };
    if !chosen
        .iter()
        .all(|candidate| has_same_image(candidate, chosen[0]))
    {
        let images = chosen.iter().map(|candidate| {
            format!(
                "{} has {}",
                candidate.name,
                candidate.image.as_deref().unwrap_or("its own build")
            )
        });
        return Err(format!(
            "the servers that --service names must have one image, but {}",
            images.format(", ")
        ));
    }
    if size(&chosen) > MAX_SERVERS {
        return Err(format!("it has more than {MAX_SERVERS} servers"));
    }
    let others = active
        .iter()
        .filter(|candidate| chosen.iter().all(|server| server.name != candidate.name));
    let containers = chosen
        .iter()
        .flat_map(|candidate| std::iter::repeat_n(*candidate, candidate.replicas.max(1)));
    Ok(Roles {
        servers: containers.cloned().collect(),
        others: others.copied().cloned().collect(),
    })
}

/// Returns whether a service is a one-off job or a tool.
pub fn is_job(service: &Service, all: &[Service]) -> bool {
    let is_awaited = |other: &Service| {
        other
            .dependencies
            .get(&service.name)
            .is_some_and(|condition| condition == "service_completed_successfully")
    };
    let mut words = service.name.split(|c: char| !c.is_alphabetic());
    // A name such as `db-bootstrap` may also be that of the server which the others join.
    let is_joined = |other: &Service| {
        let is_separator = |c: char| !c.is_alphanumeric() && !"-_".contains(c);
        let mut mentioned = other.texts().flat_map(|text| text.split(is_separator));
        other.name != service.name
            && has_same_image(other, service)
            && program(other) == program(service)
            && mentioned.any(|word| service.names.iter().any(|name| name == word))
    };
    let has_job_name = words.any(|word| JOBS.contains(&word.to_lowercase().as_str()));
    has_job_name && !all.iter().any(is_joined) || all.iter().any(is_awaited)
}

/// Picks the most frequent image. Of its roles, it picks the one that is named after the image, or else the largest.
fn guess<'a>(
    candidates: Vec<&'a Service>,
    all: &[Service],
    notes: &mut Vec<String>,
) -> Result<Vec<&'a Service>> {
    let images = group(&candidates, has_same_image);
    let every_role = Vec::from_iter(images.iter().flat_map(|services| roles(services)));
    let flag = |role: &Vec<&Service>| format!("--service {}", names(role.iter().copied(), ","));
    let undecided = || match every_role.len() {
        0 => format!(
            "name the servers with --service; the services are: {}",
            names(all, ", ")
        ),
        _ => format!(
            "cannot tell which services are the servers; choose {}",
            every_role.iter().map(flag).join(" or ")
        ),
    };
    let roles = roles(&largest(images).ok_or_else(undecided)?);
    let is_namesake = |role: &&Vec<&Service>| {
        size(role) > 1
            && role
                .iter()
                .all(|candidate| stem(candidate) == candidate.store())
    };
    let namesake = roles.iter().filter(is_namesake).exactly_one().ok().cloned();
    let chosen = namesake
        .or_else(|| largest(roles.clone()))
        .ok_or_else(undecided)?;

    let is_alternative = |role: &&Vec<&Service>| {
        role[0].name != chosen[0].name && (size(role) > 1 || has_same_image(role[0], chosen[0]))
    };
    let alternatives = every_role
        .iter()
        .filter(is_alternative)
        .map(flag)
        .join(" or ");
    if !alternatives.is_empty() {
        notes.push(format!(
            "the services have several roles, and only {} became nodes; the alternatives are {alternatives}",
            names(chosen.iter().copied(), ", ")
        ));
    }
    // The first server is often a primary with a name of its own.
    if !chosen[1..]
        .iter()
        .map(|candidate| stem(candidate))
        .all_equal()
    {
        notes.push("the names of the servers suggest different roles, but clients will use all of them; --service selects some".into());
    }
    Ok(chosen)
}

/// Splits the services of one image by the program they run, and by name if they form several numbered series.
fn roles<'a>(services: &[&'a Service]) -> Vec<Vec<&'a Service>> {
    let store = services[0].store();
    let programs = services
        .iter()
        .filter_map(|candidate| program(candidate))
        .filter(|program| program.contains(store));
    // Services without a program of their own run that of the image, which is probably the one named after it.
    let default = programs
        .counts()
        .into_iter()
        .max_by_key(|(name, count)| (*count, *name))
        .map(|(name, _)| name);
    let by_program = group(services, |a, b| {
        program(a).or(default) == program(b).or(default)
    });
    let by_name = |role: Vec<&'a Service>| {
        let series = group(&role, |a, b| stem(a) == stem(b));
        if series
            .iter()
            .filter(|candidate| size(candidate) > 1)
            .count()
            > 1
        {
            series
        } else {
            vec![role]
        }
    };
    by_program.into_iter().flat_map(by_name).collect()
}

/// Returns the program or subcommand that a service names, unless it is a wrapper.
fn program(service: &Service) -> Option<&str> {
    let first = service
        .argv()
        .next()
        .filter(|word| !word.starts_with('-'))?;
    let name = first.rsplit('/').next()?;
    // What a withheld variable stands for is unknown here.
    let is_argument = first.contains([':', ',', '=']) || first.contains(is_marker);
    (!is_argument && !WRAPPERS.contains(&name) && !name.ends_with(".sh")).then_some(name)
}

/// Returns the name of a service without its number or letter: `db` for `db-01` and `db_a`.
fn stem(service: &Service) -> String {
    let words = service.name.split(|c: char| !c.is_alphabetic());
    words.filter(|word| word.len() > 1).join("-")
}

fn has_same_image(a: &Service, b: &Service) -> bool {
    a.short_image() == b.short_image() && (a.image.is_some() || a.build == b.build)
}

fn size(services: &[&Service]) -> usize {
    services.iter().map(|candidate| candidate.replicas).sum()
}

/// Returns the largest group, unless there is a tie.
fn largest(groups: Vec<Vec<&Service>>) -> Option<Vec<&Service>> {
    groups
        .into_iter()
        .max_set_by_key(|group| size(group))
        .into_iter()
        .exactly_one()
        .ok()
}

/// Groups services, keeping their order.
fn group<'a>(
    services: &[&'a Service],
    is_equivalent: impl Fn(&Service, &Service) -> bool,
) -> Vec<Vec<&'a Service>> {
    let mut groups: Vec<Vec<&Service>> = Vec::new();
    for &service in services {
        match groups
            .iter_mut()
            .find(|group| is_equivalent(group[0], service))
        {
            Some(group) => group.push(service),
            None => groups.push(vec![service]),
        }
    }
    groups
}

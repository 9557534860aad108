//! The fields of a service that matter to a test.

use super::project::{Budget, FOREIGN, UNSET};
use super::secrets::{Withheld, is_marker};
use super::value::{entries, list, scalar, strings, weight};
use super::variables::Variables;
use super::{Result, words};
use serde_yaml::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Fields that are translated, or that mean nothing to a test.
const FIELDS: &str = "image build command entrypoint environment env_file ports expose volumes configs secrets hostname \
                      domainname container_name networks user depends_on restart links labels logging profiles scale \
                      healthcheck pull_policy tty stdin_open network_mode";
/// Maximum number of containers of one service.
const MAX_REPLICAS: usize = 100;

#[derive(Clone)]
pub struct Service {
    pub name: String,
    pub image: Option<String>,
    /// The field `build`, or null.
    pub build: Value,
    pub hostname: Option<String>,
    /// All names by which other services reach this one, starting with the service name.
    pub names: Vec<String>,
    pub addresses: Vec<String>,
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    pub environment: BTreeMap<String, String>,
    pub ports: Vec<Port>,
    /// Mounts, keyed by path in the container.
    pub mounts: BTreeMap<String, Mount>,
    pub is_ordinary_user: bool,
    pub network_mode: Option<String>,
    /// The services that it depends on, each with its condition.
    pub dependencies: BTreeMap<String, String>,
    /// Pairs of a service and this one's alias for it.
    pub links: Vec<(String, String)>,
    pub profiles: Vec<String>,
    pub replicas: usize,
    pub unset_variables: Vec<String>,
    pub ignored_fields: Vec<String>,
    /// The command of its health check.
    pub health_check: Option<String>,
}

#[derive(Clone, Copy)]
pub struct Port {
    /// The port on the host.
    pub published: Option<u16>,
    pub target: u16,
}

#[derive(Clone, PartialEq)]
pub enum Mount {
    /// A volume, with its name unless it is anonymous.
    Volume(Option<String>),
    Bind {
        source: PathBuf,
        is_read_only: bool,
        /// Whether the source belongs to the machine rather than to the project.
        is_foreign: bool,
    },
    /// A config or secret that is written in the Compose file.
    Inline { name: String, content: String },
    /// A mount that has no equivalent, with a description for the user.
    Unsupported(String),
}

impl Service {
    /// Reads the normalized `fields` of a service in `model`.
    pub fn new(
        name: &str,
        fields: &Value,
        model: &Value,
        variables: &Variables,
        budget: &Budget,
        withheld: &Withheld,
    ) -> Result<Self> {
        let replicas = scalar(&fields["scale"]).or(scalar(&fields["deploy"]["replicas"]));
        let replicas = replicas
            .map_or(Some(1), |count| count.parse().ok())
            .filter(|count| *count <= MAX_REPLICAS);
        let replicas = replicas.ok_or(format!(
            "the number of replicas must be from 0 to {MAX_REPLICAS}"
        ))?;
        let charge = |bytes: usize| budget.spend(bytes * replicas.max(1));
        charge(weight(fields))?;

        let mut environment = BTreeMap::new();
        for (name, value) in entries(&fields["env_file"]).chain(entries(&fields["environment"])) {
            match scalar(value).or_else(|| Some(withheld.variable(&name, variables.get(&name)?))) {
                Some(value) => {
                    charge(value.len())?;
                    environment.insert(name, value)
                }
                None => environment.remove(&name),
            };
        }
        let mut mounts = BTreeMap::from_iter(
            list(&fields["volumes"])
                .iter()
                .filter_map(|entry| volume(entry, model)),
        );
        for section in ["configs", "secrets"] {
            for entry in list(&fields[section]) {
                let (target, mount) = config(section, entry, model, variables, withheld);
                if let Mount::Inline { content, .. } = &mount {
                    charge(content.len())?;
                }
                mounts.insert(target, mount);
            }
        }

        let networks = || entries(&fields["networks"]).map(|(_, network)| network);
        let hostname = scalar(&fields["hostname"]).filter(|name| !name.is_empty());
        let qualified = hostname
            .as_ref()
            .zip(scalar(&fields["domainname"]))
            .map(|(host, domain)| format!("{host}.{domain}"));
        let names = [
            Some(name.to_owned()),
            hostname.clone(),
            qualified,
            scalar(&fields["container_name"]),
        ];
        let names = names
            .into_iter()
            .flatten()
            .chain(networks().flat_map(|network| strings(&network["aliases"])));
        let links = strings(&fields["links"]).into_iter().map(|link| {
            let (service, alias) = link.split_once(':').unwrap_or((&link, &link));
            (service.to_owned(), alias.to_owned())
        });
        let dependencies = entries(&fields["depends_on"])
            .map(|(name, how)| (name, scalar(&how["condition"]).unwrap_or_default()));
        let is_ignored = |field: &String| {
            !field.starts_with("x-") && !FIELDS.split_whitespace().any(|known| known == field)
        };
        let deploy = entries(&fields["deploy"]).filter(|(field, _)| field != "replicas");
        let ignored = entries(fields)
            .map(|(field, _)| field)
            .filter(|field| is_ignored(field) && field != "deploy");
        let health_check = &fields["healthcheck"];
        let test = scalar(&health_check["test"])
            .unwrap_or_else(|| strings(&health_check["test"]).join(" "));
        let is_disabled =
            test == "NONE" || scalar(&health_check["disable"]).as_deref() == Some("true");
        let mut dropped = Vec::new();
        let mut service = Self {
            health_check: Some(test).filter(|test| !test.is_empty() && !is_disabled),
            name: name.to_owned(),
            image: scalar(&fields["image"]),
            build: fields["build"].clone(),
            hostname,
            names: itertools::Itertools::unique(names).collect(),
            addresses: networks()
                .filter_map(|network| scalar(&network["ipv4_address"]))
                .collect(),
            entrypoint: argv(fields, "entrypoint", &mut dropped)?,
            command: argv(fields, "command", &mut dropped)?,
            environment,
            ports: list(&fields["ports"])
                .iter()
                .chain(list(&fields["expose"]))
                .filter_map(port)
                .collect(),
            mounts,
            is_ordinary_user: scalar(&fields["user"])
                .is_some_and(|user| !matches!(user.split(':').next(), Some("" | "0" | "root"))),
            network_mode: scalar(&fields["network_mode"]).filter(|mode| mode != "bridge"),
            dependencies: dependencies.collect(),
            links: links.collect(),
            profiles: strings(&fields["profiles"]),
            replicas,
            unset_variables: strings(&fields[UNSET]),
            ignored_fields: ignored
                .chain(deploy.map(|(field, _)| format!("deploy.{field}")))
                .chain(dropped)
                .collect(),
        };
        withheld.take_from(&mut service);
        Ok(service)
    }

    /// Returns the name of its store: that of its image, or else its own.
    pub fn store(&self) -> &str {
        let last = self
            .image
            .as_ref()
            .unwrap_or(&self.name)
            .rsplit('/')
            .next()
            .unwrap_or_default();
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c);
        last.split(is_separator).next().unwrap_or_default()
    }

    /// Returns its image without the default registry, namespace and tag.
    pub fn short_image(&self) -> Option<&str> {
        let prefixes = ["index.docker.io/", "docker.io/", "library/"];
        let image = prefixes
            .iter()
            .fold(self.image.as_deref()?, |image, prefix| {
                image.strip_prefix(prefix).unwrap_or(image)
            });
        Some(image.strip_suffix(":latest").unwrap_or(image))
    }

    /// Returns the entry point and the command.
    pub fn argv(&self) -> impl Iterator<Item = &String> {
        self.entrypoint.iter().chain(&self.command).flatten()
    }

    /// Returns the entry point, the command and the values of variables.
    pub fn texts(&self) -> impl Iterator<Item = &String> {
        self.argv().chain(self.environment.values())
    }
}

/// Reads a command. If Compose would ignore its end, that is added to `dropped`.
fn argv(fields: &Value, field: &str, dropped: &mut Vec<String>) -> Result<Option<Vec<String>>> {
    match &fields[field] {
        Value::Null => Ok(None),
        Value::String(line) => {
            let (words, operator) =
                words::split(line).ok_or(format!("{field}: a quotation mark is not closed"))?;
            dropped.extend(
                operator.map(|sign| format!("{field} from `{sign}` on (Compose ignores that too)")),
            );
            Ok(Some(words))
        }
        args => Ok(Some(strings(args))),
    }
}

/// Reads `[[IP:]PUBLISHED:]TARGET[/PROTOCOL]` or the long syntax. Of a range, only the first port counts.
fn port(entry: &Value) -> Option<Port> {
    let number = |text: &str| text.split(['/', '-']).next()?.parse().ok();
    let short = scalar(entry).or_else(|| {
        let (target, protocol) = (
            scalar(&entry["target"])?,
            scalar(&entry["protocol"]).unwrap_or_default(),
        );
        Some(format!(
            "{}:{target}/{protocol}",
            scalar(&entry["published"]).unwrap_or_default()
        ))
    });
    let short = short.filter(|short| !short.ends_with("/udp"))?;
    let mut parts = short.rsplit(':');
    Some(Port {
        target: number(parts.next()?)?,
        published: parts.next().and_then(number),
    })
}

fn volume(entry: &Value, model: &Value) -> Option<(String, Mount)> {
    let source = scalar(&entry["source"]).filter(|source| !source.is_empty());
    let mount = match (entry["type"].as_str().unwrap_or("volume"), source) {
        ("bind", Some(source)) => Mount::Bind {
            source: source.into(),
            is_read_only: scalar(&entry["read_only"]).as_deref() == Some("true"),
            is_foreign: entry[FOREIGN] == true,
        },
        ("volume", Some(name)) => {
            let definition = &model["volumes"][&name];
            let is_external = !definition["external"].is_null() && definition["external"] != false;
            if is_external || !definition["driver_opts"].is_null() {
                Mount::Unsupported(format!(
                    "the volume {name}, whose content comes from outside the project"
                ))
            } else {
                let subpath = scalar(&entry["volume"]["subpath"]).map(|path| format!("/{path}"));
                Mount::Volume(Some(name + &subpath.unwrap_or_default()))
            }
        }
        ("volume", None) => Mount::Volume(None),
        (kind, _) => Mount::Unsupported(format!("a mount of type {kind}")),
    };
    Some((
        entry["target"].as_str()?.trim_end_matches('/').to_owned(),
        mount,
    ))
}

/// Returns the path and the content of an entry of `configs` or `secrets`.
fn config(
    section: &str,
    entry: &Value,
    model: &Value,
    variables: &Variables,
    withheld: &Withheld,
) -> (String, Mount) {
    let name = scalar(entry.get("source").unwrap_or(entry)).unwrap_or_default();
    let directory = PathBuf::from(if section == "secrets" {
        "/run/secrets"
    } else {
        "/"
    });
    let target = directory.join(entry["target"].as_str().unwrap_or(&name));
    let definition = &model[section][&name];
    let from_variable = || {
        let variable = definition["environment"].as_str()?;
        Some(withheld.marker(variable, variables.get(variable)?))
    };
    let written = scalar(&definition["content"]).map(|content| {
        if section == "secrets" && !content.contains(is_marker) {
            withheld.marker(&name.to_uppercase(), &content)
        } else {
            content
        }
    });
    let mount = match (definition["file"].as_str(), written.or_else(from_variable)) {
        (Some(file), _) => Mount::Bind {
            source: file.into(),
            is_read_only: true,
            is_foreign: false,
        },
        (None, Some(content)) => Mount::Inline {
            name: format!("{section}-{}", name.replace('/', "-")),
            content,
        },
        (None, None) => Mount::Unsupported(format!(
            "{section}.{name}, whose content is not in the project"
        )),
    };
    (target.display().to_string(), mount)
}

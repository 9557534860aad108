//! The descriptions that come with this crate, and the client programs of those that need one.

use super::Description;
use crate::Result;
use std::path::PathBuf;
use std::sync::LazyLock;

struct Shipped {
    /// Of the system.
    name: &'static str,
    text: &'static str,
    /// What its client program consists of.
    files: &'static [(&'static str, &'static str)],
}

macro_rules! shipped {
    ($name:literal $(, $file:literal)*) => {
        Shipped {
            name: $name,
            text: include_str!(concat!("../../shipped/", $name, ".yaml")),
            files: &[$(($file, include_str!(concat!("../../shipped/", $file)))),*],
        }
    };
}

/// In the order in which they are shown.
const ALL: [Shipped; 8] = [
    shipped!("etcd"),
    shipped!("redis-sentinel"),
    shipped!("redis-cluster", "redis-cluster.py", "lines.py"),
    shipped!("postgresql", "postgresql.py", "lines.py"),
    shipped!("galera", "galera.py", "lines.py"),
    shipped!("zookeeper", "zookeeper.py", "lines.py"),
    shipped!("nats", "nats.py", "lines.py"),
    shipped!("rabbitmq", "rabbitmq.py", "lines.py"),
];

/// All of them. That each can be read is for a test to say, once.
pub fn all() -> &'static [Description] {
    static READ: LazyLock<Vec<Description>> = LazyLock::new(|| {
        ALL.iter()
            .filter_map(|shipped| shipped.read().ok())
            .collect()
    });
    &READ
}

/// Each with its server program on this machine, or how to get it.
pub fn installed() -> Vec<(&'static str, Result<PathBuf>)> {
    let all = all().iter();
    all.map(|description| {
        (
            description.system.as_str(),
            super::programs::installed(description),
        )
    })
    .collect()
}

impl Shipped {
    fn read(&self) -> Result<Description> {
        let description = Description::parse(self.text, &format!("{}.yaml", self.name))?;
        Ok(Description {
            files: self.files,
            ..description
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shipped_description_can_be_read_and_has_the_name_of_its_file() {
        for shipped in ALL {
            let description = shipped.read().unwrap();
            assert_eq!(description.system, shipped.name);
            let client = description.client.iter();
            for words in client
                .map(|client| &client.program)
                .chain([&description.server.start])
            {
                assert_eq!(super::super::programs::missing(&description, words), None);
            }
            assert!(
                !description.about.is_empty() && description.package.is_some(),
                "{}",
                shipped.name
            );
        }
        assert_eq!(all().len(), ALL.len());
    }
}

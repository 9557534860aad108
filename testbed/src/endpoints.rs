//! Numbers the endpoints of links, and stores a value for each directed pair of them. Nodes are 1, 2, ..., and the
//! controller is 0.

use crate::{Error, NodeId, Result};

/// An endpoint of a link, as an index into tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Endpoint(usize);

pub(crate) const CONTROLLER: Endpoint = Endpoint(0);

/// The names of all endpoints.
#[derive(Clone, Debug)]
pub(crate) struct Endpoints {
    names: Vec<NodeId>,
}

/// A value for every directed pair of endpoints.
#[derive(Clone, Debug)]
pub(crate) struct Pairs<T> {
    size: usize,
    values: Vec<T>,
}

impl Endpoint {
    pub fn index(self) -> usize {
        self.0
    }

    /// Returns the endpoint's octet in an IP address: a node's number, or 254 for the controller.
    pub fn octet(self) -> u8 {
        match self.0 {
            0 => 254,
            number => u8::try_from(number).expect("Endpoints::new admits at most 99 nodes"),
        }
    }
}

impl Endpoints {
    pub const MAX_NODES: usize = 99;

    pub fn new(nodes: usize) -> Result<Self> {
        if nodes == 0 || nodes > Self::MAX_NODES {
            return Err(Error::Unsupported(format!(
                "{nodes} nodes: between 1 and {} are possible on one machine",
                Self::MAX_NODES
            )));
        }
        let names = std::iter::once(NodeId::controller())
            .chain((1..=nodes).map(NodeId::numbered))
            .collect();
        Ok(Self { names })
    }

    pub fn find(&self, name: &NodeId) -> Result<Endpoint> {
        let index = self.names.iter().position(|known| known == name);
        index.map(Endpoint).ok_or_else(|| Error::unknown(name))
    }

    /// Returns the two endpoints of a directed link.
    pub fn pair(&self, from: &NodeId, to: &NodeId) -> Result<(Endpoint, Endpoint)> {
        let (source, target) = (self.find(from)?, self.find(to)?);
        if source == target {
            return Err(Error::Failed(format!(
                "there is no link from {from} to itself"
            )));
        }
        Ok((source, target))
    }

    pub fn name(&self, endpoint: Endpoint) -> &NodeId {
        &self.names[endpoint.0]
    }

    pub fn all(&self) -> impl Iterator<Item = Endpoint> + use<> {
        (0..self.names.len()).map(Endpoint)
    }

    pub fn nodes(&self) -> impl Iterator<Item = Endpoint> + use<> {
        (1..self.names.len()).map(Endpoint)
    }

    /// Returns every directed pair of distinct endpoints.
    pub fn pairs(&self) -> impl Iterator<Item = (Endpoint, Endpoint)> + use<> {
        let size = self.names.len();
        (0..size)
            .flat_map(move |from| (0..size).map(move |to| (Endpoint(from), Endpoint(to))))
            .filter(|(from, to)| from != to)
    }
}

impl<T> Pairs<T> {
    pub fn new(endpoints: &Endpoints, mut make: impl FnMut() -> T) -> Self {
        let size = endpoints.names.len();
        Self {
            size,
            values: (0..size * size).map(|_| make()).collect(),
        }
    }

    pub fn get(&self, from: Endpoint, to: Endpoint) -> &T {
        &self.values[from.0 * self.size + to.0]
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.values.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_two_directions_of_a_pair_are_separate() {
        let endpoints = Endpoints::new(2).unwrap();
        let mut next = 0;
        let pairs = Pairs::new(&endpoints, || {
            next += 1;
            next
        });
        let one = endpoints.find(&NodeId::new("n1")).unwrap();
        let two = endpoints.find(&NodeId::new("n2")).unwrap();
        assert_ne!(pairs.get(one, two), pairs.get(two, one));
        assert_eq!(endpoints.pairs().count(), 6);
    }

    #[test]
    fn an_unknown_node_is_named_in_the_error() {
        let error = Endpoints::new(2)
            .unwrap()
            .find(&NodeId::new("n3"))
            .unwrap_err();
        assert_eq!(error.to_string(), "no node n3 in this environment");
        assert!(Endpoints::new(0).is_err());
        assert!(Endpoints::new(100).is_err());
    }
}

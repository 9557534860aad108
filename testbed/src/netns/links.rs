//! Creates the nodes' network namespaces and the veth pairs between them, through netlink.
//!
//! Every endpoint has one interface `eth0`, whose peer is an interface in the switch's namespace. Neighbour tables are
//! filled in advance, so that no address resolution crosses the links and a cut link carries nothing at all.

use super::address;
use super::netlink::{Peer, Request};
use crate::endpoints::{CONTROLLER, Endpoint, Endpoints};
use crate::{Error, Result};
use nix::errno::Errno;
use nix::net::if_::if_nametoindex;
use nix::sched::{CloneFlags, setns, unshare};
use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::thread;

const INTERFACE: &str = "eth0";

/// The network namespaces of a run. Each exists as long as a descriptor, a process or a socket refers to it.
pub(super) struct Namespaces {
    endpoints: Vec<OwnedFd>,
    switch: OwnedFd,
}

impl Namespaces {
    /// Creates namespaces for the nodes and the switch. The controller uses the caller's.
    pub fn new(endpoints: &Endpoints) -> Result<Self> {
        let mut namespaces = vec![current_namespace()?];
        for _ in endpoints.nodes() {
            namespaces.push(create_namespace()?);
        }
        Ok(Self {
            endpoints: namespaces,
            switch: create_namespace()?,
        })
    }

    pub fn for_endpoint(&self, endpoint: Endpoint) -> &OwnedFd {
        &self.endpoints[endpoint.index()]
    }

    pub fn switch(&self) -> &OwnedFd {
        &self.switch
    }

    /// Connects every endpoint to the switch. Returns the interface indexes on the switch's side.
    pub fn connect(&self, endpoints: &Endpoints) -> Result<Vec<u32>> {
        self.disconnect_controller()?;
        let mut indices = Vec::new();
        for endpoint in endpoints.all() {
            indices.push(inside(&self.switch, || self.add_veth(endpoints, endpoint))?);
            inside(self.for_endpoint(endpoint), || {
                configure(endpoints, endpoint)
            })?;
        }
        Ok(indices)
    }

    /// Removes the controller's interface. The kernel removes the others with their namespaces.
    pub fn disconnect_controller(&self) -> Result<()> {
        inside(
            self.for_endpoint(CONTROLLER),
            || match Request::remove_link(INTERFACE).send() {
                Err(Errno::ENODEV) => Ok(()),
                result => result.map_err(Error::system("remove the controller's interface")),
            },
        )
    }

    /// Creates the veth pair of an endpoint, from the switch's namespace. Returns the index of the switch's end.
    fn add_veth(&self, endpoints: &Endpoints, endpoint: Endpoint) -> Result<u32> {
        let name = endpoints.name(endpoint);
        let interface = format!("to-{name}");
        // Interface names hold at most 15 bytes.
        let interface = interface.get(..15).unwrap_or(&interface);
        let peer = Peer {
            name: INTERFACE,
            mac: address::mac(endpoint),
            namespace: Some(self.for_endpoint(endpoint).as_fd()),
        };
        Request::add_veth(interface, &peer)
            .send()
            .and_then(|()| if_nametoindex(interface))
            .map_err(Error::system(format!("create the link of {name}")))
    }
}

/// Brings up an endpoint's interfaces, and sets its IP address and the MAC addresses of all other endpoints.
fn configure(endpoints: &Endpoints, endpoint: Endpoint) -> Result<()> {
    let name = endpoints.name(endpoint);
    for interface in ["lo", INTERFACE] {
        Request::bring_up(interface)
            .send()
            .map_err(Error::system(format!("{name}: bring {interface} up")))?;
    }
    let index =
        if_nametoindex(INTERFACE).map_err(Error::system(format!("{name}: find {INTERFACE}")))?;
    Request::add_address(index, address::ip(endpoint), address::PREFIX_LENGTH)
        .send()
        .map_err(Error::system(format!("{name}: set the address")))?;
    for other in endpoints.all().filter(|other| *other != endpoint) {
        let ip = address::ip(other);
        Request::set_neighbour(index, ip, address::mac(other))
            .send()
            .map_err(Error::system(format!("{name}: set the neighbour {ip}")))?;
    }
    Ok(())
}

/// Runs `work` on a thread in the network namespace.
pub(super) fn inside<T: Send>(
    namespace: &OwnedFd,
    work: impl FnOnce() -> Result<T> + Send,
) -> Result<T> {
    on_thread(|| {
        setns(namespace.as_fd(), CloneFlags::CLONE_NEWNET)
            .map_err(Error::system("enter a network namespace"))?;
        work()
    })
}

/// Creates a network namespace with IPv6 disabled, because IPv6 sends packets on its own.
fn create_namespace() -> Result<OwnedFd> {
    on_thread(|| {
        unshare(CloneFlags::CLONE_NEWNET).map_err(Error::system("create a network namespace"))?;
        for scope in ["all", "default"] {
            let path = format!("/proc/sys/net/ipv6/conf/{scope}/disable_ipv6");
            match std::fs::write(&path, "1") {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    return Err(Error::io(path)(error));
                }
                _ => {}
            }
        }
        current_namespace()
    })
}

fn current_namespace() -> Result<OwnedFd> {
    let path = "/proc/thread-self/ns/net";
    let file = File::open(path).map_err(Error::io(path))?;
    Ok(file.into())
}

/// Runs `work` on a temporary thread, because entering a namespace affects the calling thread.
fn on_thread<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name("namespace".into())
            .spawn_scoped(scope, work)
            .map_err(Error::io("start a thread for a namespace"))?;
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

//! Creates the nodes' network namespaces and the veth pairs between them, through netlink.
//!
//! Every endpoint has one interface `eth0`, whose peer is an interface in the switch's namespace. Neighbour tables are
//! filled in advance, so that no address resolution crosses the links and a cut link carries nothing at all.

use super::address;
use crate::endpoints::{CONTROLLER, Endpoint, Endpoints};
use crate::{Error, Result};
use futures::TryStreamExt;
use nix::sched::{CloneFlags, setns, unshare};
use rtnetlink::packet_route::link::{InfoData, InfoVeth};
use rtnetlink::{Handle, LinkMessageBuilder, LinkUnspec, LinkVeth};
use std::fs::File;
use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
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
        let veth_pairs = inside(&self.switch, || {
            netlink(|handle| self.veth_pairs(endpoints, handle))
        })?;
        for endpoint in endpoints.all() {
            inside(self.for_endpoint(endpoint), || {
                netlink(|handle| configure(endpoints, endpoint, handle))
            })?;
        }
        Ok(veth_pairs)
    }

    /// Removes the controller's interface. The kernel removes the others with their namespaces.
    pub fn disconnect_controller(&self) -> Result<()> {
        inside(self.for_endpoint(CONTROLLER), || {
            netlink(async |handle| match index(&handle, INTERFACE).await? {
                Some(index) => handle
                    .link()
                    .del(index)
                    .execute()
                    .await
                    .map_err(netlink_error("remove the controller's interface")),
                None => Ok(()),
            })
        })
    }

    async fn veth_pairs(&self, endpoints: &Endpoints, handle: Handle) -> Result<Vec<u32>> {
        let mut indices = Vec::new();
        for endpoint in endpoints.all() {
            let switch_interface = format!("to-{}", endpoints.name(endpoint));
            // Interface names hold at most 15 bytes.
            let switch_interface = switch_interface
                .get(..15)
                .unwrap_or(&switch_interface)
                .to_owned();
            let peer_end = LinkMessageBuilder::<LinkUnspec>::new()
                .name(INTERFACE)
                .address(address::mac(endpoint).to_vec())
                .setns_by_fd(self.for_endpoint(endpoint).as_raw_fd())
                .build();
            let veth = LinkVeth::new(&switch_interface, INTERFACE)
                .set_info_data(InfoData::Veth(InfoVeth::Peer(peer_end)))
                .promiscuous(true)
                .up()
                .build();
            let what = format!("create the link of {}", endpoints.name(endpoint));
            handle
                .link()
                .add(veth)
                .execute()
                .await
                .map_err(netlink_error(what.clone()))?;
            let index = index(&handle, &switch_interface).await?;
            indices.push(
                index.ok_or_else(|| Error::Failed(format!("{what}: the interface is missing")))?,
            );
        }
        Ok(indices)
    }
}

/// Brings up an endpoint's interfaces, and sets its IP address and the MAC addresses of all other endpoints.
async fn configure(endpoints: &Endpoints, endpoint: Endpoint, handle: Handle) -> Result<()> {
    let name = endpoints.name(endpoint);
    for interface in ["lo", INTERFACE] {
        let up = LinkUnspec::new_with_name(interface).up().build();
        handle
            .link()
            .set(up)
            .execute()
            .await
            .map_err(netlink_error(format!("{name}: bring {interface} up")))?;
    }
    let index = index(&handle, INTERFACE)
        .await?
        .ok_or_else(|| Error::Failed(format!("{name}: {INTERFACE} is missing")))?;
    handle
        .address()
        .add(index, address::ip(endpoint), address::PREFIX_LENGTH)
        .execute()
        .await
        .map_err(netlink_error(format!("{name}: set the address")))?;
    for other in endpoints.all().filter(|other| *other != endpoint) {
        let ip: IpAddr = address::ip(other);
        handle
            .neighbours()
            .add(index, ip)
            .link_layer_address(&address::mac(other))
            // The kernel already has an entry if something has tried to reach this address.
            .replace()
            .execute()
            .await
            .map_err(netlink_error(format!("{name}: set the neighbour {ip}")))?;
    }
    Ok(())
}

async fn index(handle: &Handle, interface: &str) -> Result<Option<u32>> {
    // List all interfaces, because the error for a missing one cannot be distinguished from other errors.
    let mut links = handle.link().get().execute();
    while let Some(link) = links
        .try_next()
        .await
        .map_err(netlink_error("list interfaces"))?
    {
        let has_name = link.attributes.iter().any(|attribute| {
            matches!(attribute, rtnetlink::packet_route::link::LinkAttribute::IfName(name) if name == interface)
        });
        if has_name {
            return Ok(Some(link.header.index));
        }
    }
    Ok(None)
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

/// Runs `work` with a netlink connection in the network namespace of the calling thread.
fn netlink<T>(work: impl AsyncFnOnce(Handle) -> Result<T>) -> Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Error::io("start a runtime for netlink"))?;
    runtime.block_on(async {
        let (connection, handle, _) =
            rtnetlink::new_connection().map_err(Error::io("open a netlink socket"))?;
        tokio::spawn(connection);
        work(handle).await
    })
}

fn netlink_error(what: impl Into<String>) -> impl FnOnce(rtnetlink::Error) -> Error {
    let what = what.into();
    move |error| Error::Failed(format!("{what}: {error}"))
}

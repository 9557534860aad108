use super::*;
use async_trait::async_trait;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A machine whose end of the tunnel is a task of this process.
#[derive(Default)]
struct LocalHost {
    ends: Mutex<JoinSet<io::Result<()>>>,
    is_unreachable: AtomicBool,
}

#[async_trait]
impl Host for LocalHost {
    async fn connect(&self) -> Result<Stream> {
        unreachable!("a tunnel needs no agent")
    }

    async fn deliver(&self, _program: &Path) -> Result<PathBuf> {
        unreachable!("a tunnel uploads nothing")
    }

    async fn tunnel(&self) -> Result<Stream> {
        if self.is_unreachable.load(Ordering::Relaxed) {
            return Err(Error::Failed("unreachable".into()));
        }
        let (near, far) = tokio::io::duplex(4_096);
        let ((from, to), (far_from, far_to)) = (tokio::io::split(near), tokio::io::split(far));
        lock(&self.ends).spawn(serve(Ipv4Addr::LOCALHOST.into(), far_from, far_to));
        Ok(Stream {
            from: Box::new(from),
            to: Box::new(to),
            stderr: Default::default(),
        })
    }
}

/// Returns a tunnel, its machine, and a reserved address of that machine on which nothing listens yet.
async fn open() -> (Tunnel, Arc<LocalHost>, TcpSocket) {
    let host = Arc::new(LocalHost::default());
    (
        Tunnel::open(NodeId::numbered(1), host.clone())
            .await
            .unwrap(),
        host,
        bind(NOWHERE).unwrap(),
    )
}

fn start_echo_server(socket: TcpSocket) {
    let listener = socket.listen(BACKLOG).unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut from, mut to) = client.split();
                tokio::io::copy(&mut from, &mut to).await
            });
        }
    });
}

async fn echo(address: SocketAddr, bytes: &[u8]) -> io::Result<Vec<u8>> {
    let (mut socket, mut echoed) = (TcpStream::connect(address).await?, Vec::new());
    let (mut from, mut to) = socket.split();
    let sending = async {
        to.write_all(bytes).await?;
        to.shutdown().await
    };
    tokio::try_join!(sending, from.read_to_end(&mut echoed))?;
    Ok(echoed)
}

async fn eventually(condition: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition().await {
        assert!(Instant::now() < deadline);
        sleep(Duration::from_millis(5)).await;
    }
}

async fn is_refused(address: SocketAddr) -> bool {
    TcpStream::connect(address)
        .await
        .is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
}

#[tokio::test]
async fn concurrent_connections_keep_their_own_bytes() {
    let (tunnel, _host, server) = open().await;
    let address = tunnel.local_address(server.local_addr().unwrap().port());
    start_echo_server(server);
    let echoes = (0..8u32).map(|number| async move {
        let bytes = Vec::from_iter((0..number * 50_000).map(|at| (at % 251 + number) as u8));
        assert!(echo(address, &bytes).await.unwrap() == bytes, "{number}");
    });
    futures::future::join_all(echoes).await;
}

#[tokio::test]
async fn the_local_port_refuses_connections_while_the_server_does() {
    let (tunnel, _host, server) = open().await;
    let address = tunnel.local_address(server.local_addr().unwrap().port());
    eventually(async || is_refused(address).await).await;
    start_echo_server(server);
    eventually(async || echo(address, b"a").await.is_ok_and(|echoed| echoed == b"a")).await;
}

#[tokio::test]
async fn a_break_is_recorded_refuses_nothing_and_ends() {
    let (tunnel, host, server) = open().await;
    let address = tunnel.local_address(server.local_addr().unwrap().port());
    eventually(async || is_refused(address).await).await;
    host.is_unreachable.store(true, Ordering::Relaxed);
    lock(&host.ends).abort_all();
    eventually(async || tunnel.shared.current().is_none() && !is_refused(address).await).await;
    assert!(tunnel.breaks().iter().any(|outage| outage.back.is_none()));

    start_echo_server(server);
    let mut waiting = TcpStream::connect(address).await.unwrap();
    waiting.write_all(b"late").await.unwrap();
    host.is_unreachable.store(false, Ordering::Relaxed);
    assert_eq!(
        waiting.read(&mut [0; 4]).await.unwrap_err().kind(),
        io::ErrorKind::ConnectionReset
    );
    assert_eq!(echo(address, b"a").await.unwrap(), b"a");
    assert!(tunnel.breaks().iter().all(|outage| outage.back.is_some()));
}

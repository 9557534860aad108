//! The section `tls`: the certificates of a cluster, and the clients' side of TLS.
//!
//! Unless the user brings an authority, each cluster gets a new one, whose private key never leaves memory. It signs a certificate
//! for each node and one for the clients. Server certificates are always verified, and only against that one authority.

use super::description::Description;
use super::endpoint::Protocol;
use super::placeholders::StaticResolver;
use super::template::{Check, Template};
use super::{Described, NodeContext};
use crate::{Error, Result};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, NamedGroup, RootCertStore};
use schemars::JsonSchema;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio_rustls::TlsConnector;

/// The directory of a node that holds its generated certificates and keys. It is removed when the cluster is.
pub const CERTIFICATES_DIR: &str = ".tls";
/// The placeholders of the generated files, with their paths in a node's directory.
pub(super) const FILES: [(&str, &str); 5] = [
    ("tls.authority", ".tls/authority.pem"),
    ("tls.certificate", ".tls/node.pem"),
    ("tls.key", ".tls/node.key"),
    ("tls.client.certificate", ".tls/client.pem"),
    ("tls.client.key", ".tls/client.key"),
];
/// Creates the key files before they have content, so that no other user can ever read them.
const CREATE_PRIVATE_FILES: &str =
    "mkdir -p .tls && umask 077 && touch .tls/node.key .tls/client.key";

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
#[schemars(rename = "Tls")]
pub struct Section {
    /// Whether requests use TLS. With `false`, the certificates serve only the servers and the requests with `tls: true`.
    pub requests: bool,
    /// Further host names in the generated certificate of each node.
    names: Vec<Template>,
    /// The common name in the generated client certificate, which some stores take for the user.
    client_name: String,
    /// A PEM file with your own authority. Nothing is generated then.
    authority: Option<Template>,
    /// A PEM file with your own client certificate.
    certificate: Option<Template>,
    /// A PEM file with the private key of that certificate.
    key: Option<Template>,
    /// The name that a server's certificate must have. The default is `{node}`.
    server_name: Option<Template>,
}

impl Default for Section {
    fn default() -> Self {
        Self {
            requests: true,
            names: Vec::new(),
            client_name: "shakedown".into(),
            authority: None,
            certificate: None,
            key: None,
            server_name: None,
        }
    }
}

/// The clients' configurations for one cluster.
pub(super) struct ClientConfigs {
    unnamed: Arc<ClientConfig>,
    http2: Arc<ClientConfig>,
}

/// What a client needs to connect to one server.
#[derive(Clone)]
pub struct Target {
    configs: Arc<ClientConfigs>,
    /// The name that the server's certificate must have.
    pub name: ServerName<'static>,
}

/// A certificate and its private key, in PEM.
struct Identity {
    certificate: String,
    key: String,
}

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Target {
    pub fn config(&self) -> &ClientConfig {
        &self.configs.unnamed
    }

    pub fn connector(&self, protocol: Protocol) -> TlsConnector {
        TlsConnector::from(match protocol {
            Protocol::Http2 => self.configs.http2.clone(),
            Protocol::Unnamed => self.configs.unnamed.clone(),
        })
    }
}

impl Section {
    pub(super) fn generates_certificates(&self) -> bool {
        self.authority.is_none()
    }

    /// Validates the section. `on_node` and `before_run` accept the placeholders that are known there.
    pub(super) fn check(
        &self,
        on_node: Check<'_>,
        before_run: Check<'_>,
    ) -> std::result::Result<(), String> {
        if self.certificate.is_some() != self.key.is_some() {
            return Err("`certificate` and `key` belong together".into());
        }
        if self.generates_certificates() && self.certificate.is_some() {
            return Err("your own `certificate` needs your own `authority`".into());
        }
        if !self.generates_certificates() && !self.names.is_empty() {
            return Err("`names` is for generated certificates; with your own `authority`, use `server-name`".into());
        }
        let mut names = self.names.iter().chain(&self.server_name);
        names.try_for_each(|name| name.check(on_node))?;
        self.own_files().try_for_each(|path| path.check(before_run))
    }

    fn own_files(&self) -> impl Iterator<Item = &Template> {
        [&self.authority, &self.certificate, &self.key]
            .into_iter()
            .flatten()
    }

    /// Returns the paths of the user's own files, as the description gives them.
    pub(super) fn own_paths(
        &self,
        description: &Description,
        settings: &BTreeMap<String, String>,
    ) -> Vec<PathBuf> {
        let resolver = StaticResolver::new(description, settings);
        let paths = self
            .own_files()
            .filter_map(|path| path.fill(&resolver).ok());
        paths.map(PathBuf::from).collect()
    }

    pub(super) fn target(&self, node: &NodeContext) -> std::result::Result<Target, String> {
        let name = match &self.server_name {
            Some(name) => name.fill(node)?,
            None => node.node().id().to_string(),
        };
        let configs = node.deployment.state.lock().tls.clone();
        Ok(Target {
            configs: configs.ok_or("the cluster has no certificates yet")?,
            name: ServerName::try_from(name)
                .map_err(|error| format!("tls.server-name: {error}"))?,
        })
    }
}

impl Authority {
    fn new() -> std::result::Result<Self, rcgen::Error> {
        let mut params = CertificateParams::default();
        params
            .distinguished_name
            .push(DnType::CommonName, "shakedown test authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        CertifiedIssuer::self_signed(params, KeyPair::generate()?).map(Self)
    }

    /// Issues a certificate for both ends of a connection, because a server is the client of its peers.
    fn issue(
        &self,
        common_name: &str,
        hosts: Vec<String>,
    ) -> std::result::Result<Identity, rcgen::Error> {
        let mut params = CertificateParams::new(hosts)?;
        params
            .distinguished_name
            .push(DnType::CommonName, common_name);
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let key = KeyPair::generate()?;
        Ok(Identity {
            certificate: params.signed_by(&key, &self.0)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

impl ClientConfigs {
    fn new(authority: &str, client: Option<&Identity>) -> std::result::Result<Self, String> {
        let mut roots = RootCertStore::empty();
        for root in certificates(authority).map_err(|why| format!("`authority` {why}"))? {
            roots
                .add(root)
                .map_err(|error| format!("`authority`: {error}"))?;
        }
        let mut provider = rustls::crypto::aws_lc_rs::default_provider();
        // Every handshake generates a key for the first group, and a post-quantum one costs most. A server can still ask for it.
        provider
            .kx_groups
            .sort_by_key(|group| group.name() != NamedGroup::X25519);
        let builder = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_root_certificates(roots);
        let unnamed = match client {
            None => builder.with_no_client_auth(),
            Some(client) => {
                let chain = certificates(&client.certificate)
                    .map_err(|why| format!("`certificate` {why}"))?;
                let key = PrivateKeyDer::from_pem_slice(client.key.as_bytes())
                    .map_err(|_| "`key` has no unencrypted private key in PEM")?;
                builder
                    .with_client_auth_cert(chain, key)
                    .map_err(|error| format!("`certificate` and `key`: {error}"))?
            }
        };
        let mut http2 = unnamed.clone();
        http2.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self {
            unnamed: Arc::new(unnamed),
            http2: Arc::new(http2),
        })
    }
}

fn certificates(pem: &str) -> std::result::Result<Vec<CertificateDer<'static>>, &'static str> {
    let all =
        std::result::Result::<Vec<_>, _>::from_iter(CertificateDer::pem_slice_iter(pem.as_bytes()))
            .ok();
    all.filter(|all| !all.is_empty())
        .ok_or("has no certificate in PEM")
}

fn tls_error(problem: impl std::fmt::Display) -> Error {
    Error::Setting(format!("tls: {problem}"))
}

impl Described {
    /// Gives a new cluster its certificates, or reads the user's own.
    pub(super) async fn set_up_tls(&self) -> Result<()> {
        let Some(section) = &self.description.tls else {
            return Ok(());
        };
        let configs = if section.generates_certificates() {
            self.generate_certificates(section).await?
        } else {
            self.read_certificates(section)?
        };
        self.deployment.state.lock().tls = Some(Arc::new(configs));
        Ok(())
    }

    async fn generate_certificates(&self, section: &Section) -> Result<ClientConfigs> {
        let authority = Authority::new().map_err(tls_error)?;
        let client = authority
            .issue(&section.client_name, Vec::new())
            .map_err(tls_error)?;
        let (root, env) = (authority.0.pem(), self.deployment.env()?);
        let known_hosts = self.description.nodes.hosts(env.as_ref());
        for node in env.nodes() {
            let context = self.deployment.on(node.id())?;
            let mut hosts = context.fill_all(&section.names, "tls.names")?;
            let own_names = known_hosts
                .iter()
                .filter(|(address, _)| *address == node.addr());
            hosts.extend(own_names.map(|(_, name)| name.clone()));
            // A server may also connect to itself, as etcd's gateway does.
            hosts.extend([
                node.addr().to_string(),
                "localhost".into(),
                "127.0.0.1".into(),
            ]);
            let own = authority
                .issue(node.id().as_str(), hosts)
                .map_err(tls_error)?;
            let create = ["sh", "-c", CREATE_PRIVATE_FILES].map(str::to_owned);
            context.run_on_host(&create, "create the key files").await?;
            let contents = [
                &root,
                &own.certificate,
                &own.key,
                &client.certificate,
                &client.key,
            ];
            for ((_, path), content) in FILES.iter().zip(contents) {
                node.write(&node.dir().join(path), content.as_bytes())
                    .await?;
            }
        }
        ClientConfigs::new(&root, Some(&client)).map_err(tls_error)
    }

    fn read_certificates(&self, section: &Section) -> Result<ClientConfigs> {
        let paths = section.own_paths(self.description, &self.deployment.settings.lock());
        let read = |path: &PathBuf| {
            let path = self.description.directory.join(path);
            text::input::read_config(&path)
                .map_err(|error| tls_error(format!("{}: {error}", path.display())))
        };
        let mut texts = Result::<Vec<_>>::from_iter(paths.iter().map(read))?.into_iter();
        let authority = texts.next().unwrap_or_default();
        let client = texts.next().zip(texts.next());
        let client = client.map(|(certificate, key)| Identity { certificate, key });
        ClientConfigs::new(&authority, client.as_ref()).map_err(tls_error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::described::endpoint::Endpoint;
    use std::time::Duration;
    use tokio::net::TcpListener;

    /// Connects to a server that has a certificate for `n1` from `issuer`.
    async fn connect(
        issuer: &Authority,
        trusted: &Authority,
        name: &'static str,
    ) -> std::result::Result<(), String> {
        let identity = issuer.issue("n1", vec!["n1".into()]).unwrap();
        let key = PrivateKeyDer::from_pem_slice(identity.key.as_bytes()).unwrap();
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let config = rustls::ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(certificates(&identity.certificate).unwrap(), key);
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut server = Endpoint::plain(listener.local_addr().unwrap());
        server.tls = Some(Target {
            configs: Arc::new(ClientConfigs::new(&trusted.0.pem(), None).unwrap()),
            name: name.try_into().unwrap(),
        });
        tokio::spawn(async move { acceptor.accept(listener.accept().await.unwrap().0).await });
        let connected = server
            .connect(Protocol::Unnamed, Duration::from_secs(10))
            .await;
        connected
            .map(drop)
            .map_err(|failure| failure.reason().to_string())
    }

    #[tokio::test]
    async fn a_server_needs_a_certificate_for_its_name_from_the_clusters_authority() {
        let [ours, other] = [(); 2].map(|()| Authority::new().unwrap());
        assert_eq!(connect(&ours, &ours, "n1").await, Ok(()));
        for (issuer, name) in [(&other, "n1"), (&ours, "n2")] {
            let refusal = connect(issuer, &ours, name).await.unwrap_err();
            assert!(refusal.contains("invalid peer certificate"), "{refusal}");
        }
    }

    #[test]
    fn unusable_files_are_named() {
        let authority = Authority::new().unwrap();
        let [first, second] = [(); 2].map(|()| authority.issue("a", Vec::new()).unwrap());
        let refusal = |root: &str, certificate: &str, key: &str| {
            let client = Identity {
                certificate: certificate.into(),
                key: key.into(),
            };
            ClientConfigs::new(root, Some(&client)).err().unwrap()
        };
        let root = authority.0.pem();
        assert!(
            refusal(&first.key, &first.certificate, &first.key).starts_with("`authority` has no")
        );
        assert!(refusal(&root, &first.certificate, &first.certificate).starts_with("`key` has no"));
        assert!(
            refusal(&root, &first.certificate, &second.key).starts_with("`certificate` and `key`")
        );
    }
}

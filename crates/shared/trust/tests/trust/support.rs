//! Test helpers: clusters, their members, impostors, and an in-memory connection between two peers.

use std::io::{Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rcgen::{
    CertificateParams, DistinguishedName, ExtendedKeyUsagePurpose, Issuer, PKCS_ECDSA_P256_SHA256, SanType,
};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, ServerName, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{
    ClientConfig, ClientConnection, Connection, DigitallySignedStruct, ServerConfig, ServerConnection,
    SignatureScheme,
};
use trust::{Authority, Clock, Credentials, Grant, KeyPair, Principal, Role, Subject, UnixSecs};

/// The time at which most of these tests run, and the lifetime of the certificates signed then.
pub const NOW: UnixSecs = UnixSecs(1_800_000_000);
pub const LIFE_S: u64 = 90 * 24 * 3600;

/// A cluster, reduced to its id and one authority.
pub struct Cluster {
    pub id: [u8; 16],
    pub authority: Authority,
}

impl Cluster {
    pub fn new(id: u8) -> Cluster {
        Cluster { id: [id; 16], authority: Authority::make([id; 16], "garden", NOW).unwrap() }
    }

    /// Returns the same cluster with a new authority.
    pub fn successor(&self) -> Cluster {
        Cluster { id: self.id, authority: Authority::make(self.id, "garden", NOW).unwrap() }
    }

    pub fn node(&self, id: u64) -> Credentials {
        self.issue(Principal::Node(id), NOW, LIFE_S)
    }

    /// Issues the credentials of a client that is an admin for all keys.
    pub fn client(&self, id: u64) -> Credentials {
        self.issue(
            Principal::Client { id, grant: Grant { role: Role::Admin, prefix: Vec::new() } },
            NOW,
            LIFE_S,
        )
    }

    /// Issues credentials with a new key, which trust only this authority.
    pub fn issue(&self, who: Principal, now: UnixSecs, life_s: u64) -> Credentials {
        let key = KeyPair::make().unwrap();
        let leaf = self
            .authority
            .sign(&key.csr().unwrap(), &Subject { cluster_id: self.id, who }, now, life_s)
            .unwrap();
        Credentials {
            leaf,
            key: key.key_der().to_vec(),
            authorities: vec![self.authority.cert_der().to_vec()],
        }
    }

    pub fn name(&self) -> ServerName<'static> {
        trust::server_name(&self.id)
    }

    /// Signs a certificate with the authority's own key, but without applying the authority's rules.
    pub fn misuse(&self, uris: &[String], usages: &[ExtendedKeyUsagePurpose]) -> Credentials {
        forge(&self.authority, self.authority.key_der(), uris, usages)
    }
}

/// Forges a certificate that names `authority` as its issuer but is signed with `signing_key`.
pub fn forge(
    authority: &Authority,
    signing_key: &[u8],
    uris: &[String],
    usages: &[ExtendedKeyUsagePurpose],
) -> Credentials {
    let signing_key = PrivatePkcs8KeyDer::from(signing_key);
    let signing_key =
        rcgen::KeyPair::from_pkcs8_der_and_sign_algo(&signing_key, &PKCS_ECDSA_P256_SHA256).unwrap();
    let issuer = Issuer::from_ca_cert_der(&CertificateDer::from(authority.cert_der()), signing_key).unwrap();

    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.not_before = rcgen::date_time_ymd(1970, 1, 1);
    params.extended_key_usages = usages.to_vec();
    params.subject_alt_names =
        uris.iter().map(|uri| SanType::URI(uri.as_str().try_into().unwrap())).collect();
    let host = trust::server_name(&authority.cluster_id()).to_str().into_owned();
    params.subject_alt_names.push(SanType::DnsName(host.try_into().unwrap()));

    let leaf = params.signed_by(&key, &issuer).unwrap().der().to_vec();
    Credentials { leaf, key: key.serialize_der(), authorities: vec![authority.cert_der().to_vec()] }
}

pub fn node_uri(cluster: &Cluster, id: u64) -> String {
    Subject { cluster_id: cluster.id, who: Principal::Node(id) }.to_uri()
}

/// The usages of a node's certificate: serving and calling.
pub const BOTH: &[ExtendedKeyUsagePurpose] =
    &[ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];

/// Returns a clock that stands still at `time`.
pub fn at(time: UnixSecs) -> Clock {
    Arc::new(move || time)
}

/// Returns a counter of seconds that the test controls, and a clock that reads it. It starts at `NOW`.
pub fn manual_clock() -> (Arc<AtomicU64>, Clock) {
    let seconds = Arc::new(AtomicU64::new(NOW.0));
    let shared_seconds = seconds.clone();
    (seconds, Arc::new(move || UnixSecs(shared_seconds.load(Ordering::Relaxed))))
}

/// Returns the real server configuration, with its clock at `NOW`.
pub fn serve(credentials: &Credentials) -> Arc<ServerConfig> {
    trust::server_config(credentials, at(NOW)).unwrap()
}

/// Returns the real caller configuration, with its clock at `NOW`.
pub fn call(credentials: &Credentials) -> Arc<ClientConfig> {
    trust::client_config(credentials, at(NOW)).unwrap()
}

/// A server that shows `chain`, follows no rules, and accepts every caller without asking for a certificate.
pub fn rogue_server(chain: &[&[u8]], key: &[u8]) -> Arc<ServerConfig> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&TLS13])
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(identity(chain, key)));
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config)
}

/// A caller that shows `chain` and accepts every server.
pub fn rogue_caller(chain: &[&[u8]], key: &[u8]) -> Arc<ClientConfig> {
    let config = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).unwrap();
    let mut config = config
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAll))
        .with_client_cert_resolver(Arc::new(identity(chain, key)));
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config)
}

/// A caller that has no certificate and accepts every server.
pub fn anonymous_caller(protocol: &[u8]) -> Arc<ClientConfig> {
    let config = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&TLS13]).unwrap();
    let mut config =
        config.dangerous().with_custom_certificate_verifier(Arc::new(AcceptAll)).with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    Arc::new(config)
}

/// Both ends of a connection after a completed handshake.
#[derive(Debug)]
pub struct Session {
    pub server: ServerConnection,
    pub caller: ClientConnection,
}

/// Which end refused the handshake, and why.
#[derive(Debug)]
pub enum Refused {
    ByServer(rustls::Error),
    ByCaller(rustls::Error),
}

/// Performs a handshake and sends a byte each way, because a caller knows that it was accepted only once the
/// server has answered.
pub fn handshake(
    server: &Arc<ServerConfig>,
    caller: &Arc<ClientConfig>,
    name: ServerName<'static>,
) -> Result<Session, Refused> {
    let mut server = Connection::from(ServerConnection::new(server.clone()).unwrap());
    let mut caller = Connection::from(ClientConnection::new(caller.clone(), name).unwrap());
    while server.is_handshaking() || caller.is_handshaking() {
        let sent_bytes = deliver(&mut caller, &mut server).map_err(Refused::ByServer)?;
        let answered_bytes = deliver(&mut server, &mut caller).map_err(Refused::ByCaller)?;
        assert!(sent_bytes + answered_bytes > 0, "both ends wait for each other");
    }

    for is_answer in [false, true] {
        let (from, to) = if is_answer { (&mut server, &mut caller) } else { (&mut caller, &mut server) };
        from.writer().write_all(&[7]).unwrap();
        let result = deliver(from, to);
        result.map_err(if is_answer { Refused::ByCaller } else { Refused::ByServer })?;
        let mut byte = [0];
        to.reader().read_exact(&mut byte).unwrap();
        assert_eq!(byte, [7]);
    }

    match (server, caller) {
        (Connection::Server(server), Connection::Client(caller)) => Ok(Session { server, caller }),
        _ => unreachable!(),
    }
}

/// Asserts that the server refuses the caller, and returns the reason.
pub fn server_refuses(
    server: &Arc<ServerConfig>,
    caller: &Arc<ClientConfig>,
    name: ServerName<'static>,
) -> String {
    match handshake(server, caller, name) {
        Err(Refused::ByServer(why)) => why.to_string(),
        other => panic!("the server did not refuse: {other:?}"),
    }
}

/// Asserts that the caller refuses the server, and returns the reason.
pub fn caller_refuses(
    server: &Arc<ServerConfig>,
    caller: &Arc<ClientConfig>,
    name: ServerName<'static>,
) -> String {
    match handshake(server, caller, name) {
        Err(Refused::ByCaller(why)) => why.to_string(),
        other => panic!("the caller did not refuse: {other:?}"),
    }
}

/// Encodes the first message of a peer that speaks only TLS 1.2: a ClientHello if `is_caller`, or else a
/// ServerHello.
pub fn hello_of_tls12(is_caller: bool) -> Vec<u8> {
    const RECORD: [u8; 3] = [22, 3, 3];
    const VERSION: [u8; 2] = [3, 3];
    const ECDHE_ECDSA_AES_128_GCM: [u8; 2] = [0xc0, 0x2b];
    /// The signature algorithms extension with one entry.
    const SIGNED_WITH_ECDSA: [u8; 10] = [0, 8, 0, 13, 0, 4, 0, 2, 4, 3];
    let no_session = [0];

    // A caller offers lists of ciphers and of compressions, each preceded by its length in bytes. A server
    // names one of each.
    let (kind, choice) = if is_caller {
        (1, [&[0, 2], &ECDHE_ECDSA_AES_128_GCM[..], &[1, 0], &SIGNED_WITH_ECDSA].concat())
    } else {
        (2, [&ECDHE_ECDSA_AES_128_GCM[..], &[0]].concat())
    };

    let body = [&VERSION[..], &[7; 32], &no_session, &choice].concat();
    let length = |bytes: usize| u8::try_from(bytes).expect("it is short");
    [&RECORD[..], &[0, length(body.len() + 4)], &[kind, 0, 0, length(body.len())], &body].concat()
}

/// Asserts that this end of a handshake refuses `bytes`, and returns the reason.
pub fn refuses_bytes(end: impl Into<Connection>, mut bytes: &[u8]) -> String {
    let mut end = end.into();
    end.read_tls(&mut bytes).unwrap();
    end.process_new_packets().expect_err("they were taken").to_string()
}

#[track_caller]
pub fn assert_says(text: &str, part: &str) {
    assert!(text.contains(part), "`{text}` does not say `{part}`");
}

#[expect(deprecated, reason = "a client without post-quantum key exchange")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Pairs a chain with a key, without checking that the key belongs to the certificate.
fn identity(chain: &[&[u8]], key: &[u8]) -> SingleCertAndKey {
    let chain = chain.iter().map(|cert| CertificateDer::from(cert.to_vec())).collect();
    let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.to_vec()));
    SingleCertAndKey::from(CertifiedKey::new(chain, provider().key_provider.load_private_key(key).unwrap()))
}

/// Passes all pending TLS bytes from one end to the other. Returns their number, or the receiver's error.
fn deliver(from: &mut Connection, to: &mut Connection) -> Result<usize, rustls::Error> {
    let mut wire = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut wire).unwrap();
    }

    let mut rest = &wire[..];
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets()?;
    }
    Ok(wire.len())
}

/// A verifier that accepts every server's certificate and signature.
#[derive(Debug)]
struct AcceptAll;

impl ServerCertVerifier for AcceptAll {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

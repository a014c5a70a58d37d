//! The authority for https, and the certificates that nodes show to browsers, phones, cameras and programs.
//!
//! It is no part of the access control among nodes and clients: see [`Authority`](crate::Authority) for that.
//!
//! Invariants:
//! - Devices trust a root whose key is discarded once it has signed one intermediate. The intermediate's key is
//!   on every card of a cluster, so name constraints limit it to servers in private networks. The constraints
//!   are not on the root, where Java ignores them.
//! - The constraints are not critical, because mbedTLS does not implement them and would reject the chain. So
//!   they do not protect its users from a stolen card.
//! - Devices would refuse a whole certificate for one name or address outside the constraints. So such names
//!   and addresses are left out.
//! - Other people's devices judge these certificates, by their own clocks and rules. Apple's refuse a
//!   certificate that is valid for more than 825 days, whoever has signed it. A node cannot know how wrong
//!   its clock is, so the certificate is valid for as long before the time of its signing as after it.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    sync::Arc,
    time::{Duration, SystemTime},
};

use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyUsagePurpose, PublicKeyData, SanType, SerialNumber,
};
use rustls::{
    ServerConfig,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer},
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
    version::{TLS12, TLS13},
};
use x509_parser::parse_x509_certificate;

use crate::{
    CLUSTER_NAME_MAX_BYTES, Error, KeyPair, UnixSecs,
    certificate::{self, CERTIFICATE_MAX_BYTES},
    ciphers, hash_of,
    key_pair::no_randomness,
};

/// How long a certificate is valid before and after the time of its signing.
const WEB_LIFE_S: u64 = 397 * 86_400;
const _: () = assert!(2 * WEB_LIFE_S <= 825 * 86_400, "or Apple's devices refuse it");
/// The authority is valid from 2020 to the end of 2049. Certificates write later years in another form, which
/// some devices do not read.
const AUTHORITY_BEGINS: UnixSecs = UnixSecs(1_577_836_800);
const AUTHORITY_ENDS: UnixSecs = UnixSecs(2_524_607_999);

/// The domains of private networks: of mDNS, of many routers, of RFC 8375, and of each device itself.
const DOMAINS: [&str; 4] = ["local", "lan", "home.arpa", "localhost"];
/// The addresses of private networks, as network and length of its prefix.
const NETWORKS: [(IpAddr, u32); 8] = [
    (IpAddr::V4(Ipv4Addr::new(10, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(172, 16, 0, 0)), 12),
    (IpAddr::V4(Ipv4Addr::new(192, 168, 0, 0)), 16),
    (IpAddr::V4(Ipv4Addr::new(127, 0, 0, 0)), 8),
    (IpAddr::V4(Ipv4Addr::new(169, 254, 0, 0)), 16),
    (IpAddr::V6(Ipv6Addr::LOCALHOST), 128),
    (IpAddr::V6(Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0)), 7),
    (IpAddr::V6(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0)), 10),
];

/// The extension `nameConstraints` (RFC 5280, 4.2.1.10).
const NAME_CONSTRAINTS_OID: [u64; 4] = [2, 5, 29, 30];

/// The certificate authority for https. Its issuer, which signs the nodes' certificates, is an intermediate,
/// or the root itself in a legacy authority.
pub struct WebAuthority {
    /// The issuer's certificate, followed by the root's unless the issuer is the root.
    chain: Vec<u8>,
    /// Where the root's certificate begins in `chain`; 0 if there is no intermediate.
    root_offset: usize,
    issuer: Issuer<'static, rcgen::KeyPair>,
}

impl WebAuthority {
    /// Creates a root and an intermediate. The root's key does not outlive this call.
    pub fn make(cluster_name: &str, now: UnixSecs) -> Result<WebAuthority, Error> {
        let (root_key, key) = (KeyPair::make()?, KeyPair::make()?);
        let root_params = authority_params("rusty-kv https", cluster_name, 1, now)?;
        let root = root_params.self_signed(root_key.inner()).map_err(no_randomness)?;

        let mut params = authority_params("rusty-kv https intermediate", cluster_name, 0, now)?;
        params.use_authority_key_identifier_extension = true;
        params.custom_extensions.push(name_constraints());
        let root_issuer = Issuer::new(root_params, root_key.into_inner());
        let intermediate = params.signed_by(key.inner(), &root_issuer).map_err(no_randomness)?;

        WebAuthority::from_der(&[&intermediate.der()[..], &root.der()[..]].concat(), key.key_der())
    }

    /// Loads an existing authority of either kind from [`chain_der`](Self::chain_der) and its key.
    pub fn from_der(chain_der: &[u8], key_pkcs8_der: &[u8]) -> Result<WebAuthority, Error> {
        Error::check_size("authority", chain_der.len(), CERTIFICATE_MAX_BYTES)?;
        let key = KeyPair::from_pkcs8(key_pkcs8_der)?.into_inner();
        let (root, cert) =
            parse_x509_certificate(chain_der).map_err(|why| Error::malformed("authority", why))?;
        if cert.public_key().raw != key.subject_public_key_info() {
            return Err(Error::KeyMismatch);
        }

        // A legacy chain has only one certificate, which is both the issuer and the root.
        let issuer_der = &chain_der[..chain_der.len() - root.len()];
        let root_offset = if root.is_empty() { 0 } else { issuer_der.len() };
        let root_name = certificate::read(&chain_der[root_offset..], |root| Ok(root.subject().to_vec()))?;
        if certificate::read(issuer_der, |cert| Ok(cert.issuer() != root_name))? {
            return Err(Error::malformed("authority", "its root is missing"));
        }

        let issuer = Issuer::from_ca_cert_der(&CertificateDer::from(issuer_der), key)
            .map_err(|why| Error::malformed("authority", why))?;
        Ok(WebAuthority { chain: chain_der.to_vec(), root_offset, issuer })
    }

    /// The intermediate's certificate followed by the root's, or a legacy root alone. It is one field, so the
    /// state and saved authorities have one format for both kinds, and older clients save it intact.
    pub fn chain_der(&self) -> &[u8] {
        &self.chain
    }

    /// The certificate that devices trust.
    pub fn root_der(&self) -> &[u8] {
        &self.chain[self.root_offset..]
    }

    /// The certificate that devices trust, as PEM text.
    pub fn root_pem(&self) -> String {
        certificate::to_pem(self.root_der())
    }

    pub fn has_intermediate(&self) -> bool {
        self.root_offset > 0
    }

    /// The private key that signs the nodes' certificates, as PKCS 8.
    pub fn key_der(&self) -> &[u8] {
        self.issuer.key().serialized_der()
    }

    /// The SHA-256 hash of the root's certificate.
    pub fn hash(&self) -> [u8; 32] {
        hash_of(self.root_der())
    }

    /// Builds a server's TLS configuration, with a new key and new certificates. Names and addresses outside
    /// the constraints are left out. `holder` names the node, only for people who look at a certificate.
    pub fn server_config(
        &self,
        holder: &str,
        names: &[String],
        addresses: &[IpAddr],
        now: UnixSecs,
    ) -> Result<Arc<ServerConfig>, Error> {
        let names: Vec<String> = names.iter().filter(|name| is_private_name(name)).cloned().collect();
        let addresses = addresses.iter().copied().filter(|address| is_private_address(*address));

        let provider = Arc::new(ciphers::crypto_provider());
        let key = KeyPair::make()?;
        let certify = |subjects: Vec<SanType>| {
            let mut chain = vec![CertificateDer::from(self.sign(&key, holder, subjects, now)?)];
            if self.has_intermediate() {
                chain.push(self.chain[..self.root_offset].to_vec().into());
            }
            let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.key_der().to_vec()));
            CertifiedKey::from_der(chain, key, &provider).map(Arc::new).map_err(Error::Tls)
        };

        let dns_names = || names.iter().map(|name| dns(name));
        let names_only = certify(dns_names().collect())?;
        let with_addresses = certify(dns_names().chain(addresses.map(SanType::IpAddress)).collect())?;
        Ok(https_config(provider, Arc::new(Certificates { names, names_only, with_addresses })))
    }

    /// Signs a node's certificate for `subjects`. Its validity is cut to that of the authority.
    fn sign(
        &self,
        key: &KeyPair,
        holder: &str,
        subjects: Vec<SanType>,
        now: UnixSecs,
    ) -> Result<Vec<u8>, Error> {
        let begins = UnixSecs(now.0.saturating_sub(WEB_LIFE_S)).clamp(AUTHORITY_BEGINS, AUTHORITY_ENDS);
        let ends = UnixSecs(now.0.saturating_add(WEB_LIFE_S)).clamp(AUTHORITY_BEGINS, AUTHORITY_ENDS);

        let mut params =
            base_params(&format!("rusty-kv node {holder}"), &certificate::new_serial(now)?, begins, ends);
        params.subject_alt_names = subjects;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        Ok(params.signed_by(key.inner(), &self.issuer).map_err(no_randomness)?.der().to_vec())
    }
}

impl fmt::Debug for WebAuthority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WebAuthority").field("hash", &hex::encode(self.hash())).finish_non_exhaustive()
    }
}

/// Builds the TLS configuration for https, whichever certificates are presented.
pub(crate) fn https_config(
    provider: Arc<CryptoProvider>,
    certificates: Arc<dyn ResolvesServerCert>,
) -> Arc<ServerConfig> {
    let mut config = ServerConfig::builder_with_provider(provider)
        // Cameras and old players know nothing newer than TLS 1.2.
        .with_protocol_versions(&[&TLS13, &TLS12])
        .expect("ring speaks both")
        .with_no_client_auth()
        .with_cert_resolver(certificates);
    ciphers::set_server_order(&mut config);
    // A client that offers only protocols that are not listed is rejected; `curl --http1.0` offers one.
    config.alpn_protocols = vec![b"http/1.1".to_vec(), b"http/1.0".to_vec()];
    // Send no session tickets: wolfSSL drops the connection if a ticket's nonce has 32 bytes. A full
    // handshake costs one signature more.
    config.send_tls13_tickets = 0;
    Arc::new(config)
}

/// A node's two certificates. wolfSSL 5.5 checks IP addresses against the constraints for DNS names, and so rejects
/// any certificate that has one. A client that asks for a name (SNI) needs no addresses, and gets none.
#[derive(Debug)]
struct Certificates {
    /// The DNS names that both certificates cover.
    names: Vec<String>,
    names_only: Arc<CertifiedKey>,
    with_addresses: Arc<CertifiedKey>,
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let is_own =
            |requested_name: &str| self.names.iter().any(|name| name.eq_ignore_ascii_case(requested_name));
        let asks_for_own_name = hello.server_name().is_some_and(is_own);
        Some(if asks_for_own_name { self.names_only.clone() } else { self.with_addresses.clone() })
    }
}

/// Whether this root is a *legacy* one, from version 0.2: it has the constraints, and signs the nodes'
/// certificates itself.
pub fn is_legacy_web_root(root_der: &[u8]) -> bool {
    parse_x509_certificate(root_der).is_ok_and(|(_, root)| matches!(root.name_constraints(), Ok(Some(_))))
}

/// Returns the parameters of a root or an intermediate. `depth` is how many authorities may follow it in a
/// chain.
fn authority_params(
    name: &str,
    cluster_name: &str,
    depth: u8,
    now: UnixSecs,
) -> Result<CertificateParams, Error> {
    Error::check_size("cluster name", cluster_name.len(), CLUSTER_NAME_MAX_BYTES)?;
    let serial = certificate::new_serial(now)?;

    // The suffix distinguishes the authority from its predecessor and from that of another cluster with the
    // same name, also for people who look at the list of authorities on their phone.
    let suffix = hex::encode(&serial[serial.len() - 4..]);
    let mut params = base_params(&format!("{name} {suffix}"), &serial, AUTHORITY_BEGINS, AUTHORITY_ENDS);
    params.distinguished_name.push(DnType::OrganizationName, cluster_name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(depth));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    Ok(params)
}

/// Encodes the name constraints, which permit only [`DOMAINS`] and [`NETWORKS`].
///
/// rcgen's own extension is always critical and precedes `basicConstraints`, which wolfSSL then misses. A
/// custom extension comes last.
fn name_constraints() -> CustomExtension {
    const SEQUENCE: u8 = 0x30;
    const PERMITTED_SUBTREES: u8 = 0xa0;
    const DNS_NAME: u8 = 0x82;
    const IP_ADDRESS: u8 = 0x87;

    let domains = DOMAINS.iter().map(|domain| der(DNS_NAME, domain.as_bytes()));
    let networks = NETWORKS.iter().map(|(network, length)| {
        let mask = (u128::MAX << (u128::BITS - length)).to_be_bytes();
        let address = match network {
            IpAddr::V4(network) => network.octets().to_vec(),
            IpAddr::V6(network) => network.octets().to_vec(),
        };
        der(IP_ADDRESS, &[&address[..], &mask[..address.len()]].concat())
    });

    let subtrees: Vec<u8> = domains.chain(networks).flat_map(|name| der(SEQUENCE, &name)).collect();
    let content = der(SEQUENCE, &der(PERMITTED_SUBTREES, &subtrees));
    CustomExtension::from_oid_content(&NAME_CONSTRAINTS_OID, content)
}

/// Encodes one DER element: its tag, length and content.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u16::try_from(content.len()).expect("the constraints are short");
    let head: &[u8] = match length.to_be_bytes() {
        [0, low @ ..0x80] => &[tag, low],
        [0, low] => &[tag, 0x81, low],
        [high, low] => &[tag, 0x82, high, low],
    };
    [head, content].concat()
}

/// Returns the parameters that all certificates for https share. They are valid only for server
/// authentication.
fn base_params(name: &str, serial: &[u8], begins: UnixSecs, ends: UnixSecs) -> CertificateParams {
    let at = |time: UnixSecs| SystemTime::UNIX_EPOCH + Duration::from_secs(time.0);
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.serial_number = Some(SerialNumber::from_slice(serial));
    params.not_before = at(begins).into();
    params.not_after = at(ends).into();
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params
}

fn dns(name: &str) -> SanType {
    SanType::DnsName(name.try_into().expect("a private name is ASCII"))
}

/// Returns whether `name` is a well-formed host name within one of `DOMAINS`.
fn is_private_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let is_below = |domain: &&str| {
        let rest = name.strip_suffix(*domain);
        rest.is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    };

    name.len() <= 253 && name.split('.').all(is_label) && DOMAINS.iter().any(is_below)
}

/// Whether an authority for https may sign for this address.
pub fn is_private_address(address: IpAddr) -> bool {
    NETWORKS.iter().any(|(network, length)| match (network, address) {
        (IpAddr::V4(network), IpAddr::V4(address)) => {
            (network.to_bits() ^ address.to_bits()) >> (u32::BITS - length) == 0
        }
        (IpAddr::V6(network), IpAddr::V6(address)) => {
            (network.to_bits() ^ address.to_bits()) >> (u128::BITS - length) == 0
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use rustls::{
        ClientConfig, ClientConnection, RootCertStore, ServerConnection, SupportedProtocolVersion,
        pki_types::ServerName,
    };
    use webpki::{EndEntityCert, KeyUsage};

    use super::*;
    use crate::clock::GivenTime;

    const NOW: UnixSecs = UnixSecs(1_800_000_000);

    /// Creates an authority, and reloads it from its stored form.
    /// An authority as version 0.2 made it.
    fn legacy_authority() -> WebAuthority {
        let key = KeyPair::make().unwrap();
        let mut params = authority_params("rusty-kv https", "garden", 0, NOW).unwrap();
        let mut constraints = name_constraints();
        constraints.set_criticality(true);
        params.custom_extensions.push(constraints);
        WebAuthority::from_der(params.self_signed(key.inner()).unwrap().der(), key.key_der()).unwrap()
    }

    fn authority() -> WebAuthority {
        let original = WebAuthority::make("garden", NOW).unwrap();
        WebAuthority::from_der(original.chain_der(), original.key_der()).unwrap()
    }

    fn leaf(authority: &WebAuthority, subjects: Vec<SanType>) -> Vec<u8> {
        authority.sign(&KeyPair::make().unwrap(), "pi1", subjects, NOW).unwrap()
    }

    /// Verifies `leaf` as a device that trusts the root would at the time `at`.
    fn verify(authority: &WebAuthority, leaf: &[u8], at: UnixSecs) -> Result<(), webpki::Error> {
        let (cert, leaf) = (CertificateDer::from(authority.root_der()), CertificateDer::from(leaf));
        let intermediates = [CertificateDer::from(&authority.chain[..authority.root_offset])];
        let anchors = [webpki::anchor_from_trusted_cert(&cert).unwrap()];
        let leaf = EndEntityCert::try_from(&leaf).unwrap();
        let algorithms = &[webpki::ring::ECDSA_P256_SHA256];

        leaf.verify_for_usage(
            algorithms,
            &anchors,
            &intermediates,
            at.for_tls(),
            KeyUsage::server_auth(),
            None,
            None,
        )
        .map(drop)
    }

    #[test]
    fn constraints_reject_public_names_and_addresses() {
        let authority = authority();
        for private in ["pi1.local", "pi1.lan", "pi1.home.arpa", "localhost"] {
            assert!(is_private_name(private));
            assert_eq!(verify(&authority, &leaf(&authority, vec![dns(private)]), NOW), Ok(()), "{private}");
        }

        for public in ["bank.example", "local.example", "evillocal", "pi1"] {
            assert!(!is_private_name(public));
            let leaf = leaf(&authority, vec![dns("pi1.local"), dns(public)]);
            assert_eq!(
                verify(&authority, &leaf, NOW),
                Err(webpki::Error::NameConstraintViolation),
                "{public}"
            );
        }

        for (address, is_private) in [
            ("10.255.0.1", true),
            ("172.31.0.1", true),
            ("172.32.0.1", false),
            ("192.168.7.7", true),
            ("127.0.0.1", true),
            ("169.254.1.1", true),
            ("8.8.8.8", false),
            ("::1", true),
            ("::2", false),
            ("fd00::7", true),
            ("fe80::7", true),
            ("2001:db8::7", false),
        ] {
            let address: IpAddr = address.parse().unwrap();
            let leaf = leaf(&authority, vec![SanType::IpAddress(address)]);
            assert_eq!(verify(&authority, &leaf, NOW).is_ok(), is_private, "{address}");
            assert_eq!(is_private_address(address), is_private, "{address}");
        }
    }

    #[test]
    fn no_name_that_is_odd_gets_into_a_certificate() {
        for odd in [
            "",
            ".local",
            "pi_1.local",
            "pi 1.local",
            "pi1..local",
            "*.local",
            "-pi.local",
            "pi-.local",
            "pü.local",
            "pi1.local.",
        ] {
            assert!(!is_private_name(odd), "{odd}");
        }
    }

    #[test]
    fn a_clock_may_be_wrong_by_a_year_in_both_directions() {
        let authority = authority();
        let leaf = leaf(&authority, vec![dns("pi1.local")]);
        for (at, is_valid) in [
            (NOW.0 - WEB_LIFE_S, true),
            (NOW.0 - WEB_LIFE_S - 1, false),
            (NOW.0 + WEB_LIFE_S, true),
            (NOW.0 + WEB_LIFE_S + 1, false),
        ] {
            assert_eq!(verify(&authority, &leaf, UnixSecs(at)).is_ok(), is_valid, "{at}");
        }
    }

    #[test]
    fn only_the_intermediate_has_constraints_last_and_not_critical() {
        let authority = authority();
        let (root, intermediate) = parse_x509_certificate(authority.chain_der()).unwrap();
        let last = intermediate.extensions().last().unwrap();
        assert_eq!((last.oid.to_id_string().as_str(), last.critical), ("2.5.29.30", false));
        assert_eq!(root, authority.root_der());
        assert!(!is_legacy_web_root(root));
        assert!(is_legacy_web_root(legacy_authority().root_der()));
    }

    #[test]
    fn incomplete_or_mixed_chains_are_rejected() {
        let (own, other) = (authority(), authority());
        let load = |parts: &[&[u8]]| WebAuthority::from_der(&parts.concat(), own.key_der());
        let intermediate = &own.chain[..own.root_offset];
        assert!(load(&[intermediate, own.root_der()]).is_ok());
        assert!(load(&[intermediate]).is_err());
        assert!(load(&[intermediate, other.root_der()]).is_err());
        assert!(load(&[own.chain_der(), &[0]]).is_err());
        assert!(matches!(load(&[own.root_der()]), Err(Error::KeyMismatch)), "the root's key is not kept");
    }

    /// Returns a client that has completed a handshake with pi1, and verified it as `name`.
    fn connect(
        authority: &WebAuthority,
        name: &'static str,
        version: &'static SupportedProtocolVersion,
        adjust: impl FnOnce(&mut ClientConfig),
    ) -> ClientConnection {
        let names = ["pi1.local".to_owned(), "pi1.example".to_owned()];
        let addresses = ["192.168.1.7".parse().unwrap(), "8.8.8.8".parse().unwrap()];
        let server = authority.server_config("pi1", &names, &addresses, NOW).unwrap();

        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from(authority.root_der().to_vec())).unwrap();
        #[expect(deprecated, reason = "a client without post-quantum key exchange")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut config = ClientConfig::builder_with_details(provider, Arc::new(GivenTime(Arc::new(|| NOW))))
            .with_protocol_versions(&[version])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        adjust(&mut config);

        let mut client =
            ClientConnection::new(Arc::new(config), ServerName::try_from(name).unwrap()).unwrap();
        let mut server = ServerConnection::new(server).unwrap();
        let mut wire = Vec::new();
        while client.is_handshaking() || server.is_handshaking() {
            if client.write_tls(&mut wire).unwrap() > 0 {
                server.read_tls(&mut &wire[..]).unwrap();
                server.process_new_packets().unwrap();
            }
            wire.clear();
            if server.write_tls(&mut wire).unwrap() > 0 {
                client.read_tls(&mut &wire[..]).unwrap();
                client.process_new_packets().unwrap();
            }
            wire.clear();
        }
        client
    }

    #[test]
    fn both_kinds_serve_old_and_new_clients() {
        for authority in [authority(), legacy_authority()] {
            for version in [&TLS12, &TLS13] {
                for name in ["pi1.local", "192.168.1.7"] {
                    let client = connect(&authority, name, version, |_| {});
                    assert_eq!(client.protocol_version(), Some(version.version));
                }
            }
        }
    }

    #[test]
    fn a_client_that_sends_a_name_gets_no_addresses() {
        let address = ServerName::try_from("192.168.1.7").unwrap();
        for sends_name in [true, false] {
            let client = connect(&authority(), "pi1.local", &TLS13, |config| config.enable_sni = sends_name);
            let leaf = EndEntityCert::try_from(&client.peer_certificates().unwrap()[0]).unwrap();
            assert_eq!(leaf.verify_is_valid_for_subject_name(&address).is_err(), sends_name);
        }
    }

    #[test]
    fn no_session_tickets_are_sent() {
        assert_eq!(connect(&authority(), "pi1.local", &TLS13, |_| {}).tls13_tickets_received(), 0);
    }

    #[test]
    fn alpn_accepts_http_1_0_and_prefers_1_1() {
        for (offered, chosen) in
            [(&["http/1.0"][..], "http/1.0"), (&["h2", "http/1.0", "http/1.1"], "http/1.1")]
        {
            let offered = offered.iter().map(|protocol| protocol.as_bytes().to_vec()).collect();
            let client = connect(&authority(), "pi1.local", &TLS13, |config| config.alpn_protocols = offered);
            assert_eq!(client.alpn_protocol(), Some(chosen.as_bytes()));
        }
    }
}

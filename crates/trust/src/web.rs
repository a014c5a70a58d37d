//! The authority for https, and the certificates that nodes show to browsers, phones, cameras and programs.
//!
//! It is no part of the access control among nodes and clients: see [`Authority`](crate::Authority) for that.
//!
//! Invariants:
//! - Its certificates are valid only for names and addresses of private networks, and only for servers. Its
//!   key lies on every card of a cluster, and people's phones trust it: who steals a card must not be able to
//!   pretend to be a bank.
//! - A certificate for a name or an address outside of these would be refused as a whole. So such names are
//!   left out.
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
    BasicConstraints, CertificateParams, CidrSubnet, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyUsagePurpose, NameConstraints, PublicKeyData, SanType, SerialNumber,
};
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer},
    version::{TLS12, TLS13},
};

use crate::{
    CLUSTER_NAME_MAX_BYTES, Error, KeyPair, UnixSecs, certificate, hash_of, key_pair::no_randomness,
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

pub struct WebAuthority {
    cert: Vec<u8>,
    issuer: Issuer<'static, rcgen::KeyPair>,
}

impl WebAuthority {
    /// Creates an authority with a new key.
    pub fn make(cluster_name: &str, now: UnixSecs) -> Result<WebAuthority, Error> {
        Error::unless_within("cluster name", cluster_name.len(), CLUSTER_NAME_MAX_BYTES)?;
        let key = KeyPair::make()?;
        let serial = certificate::new_serial(now)?;
        // Distinguishes it from that of another cluster with the same name, also for people who look at the
        // list of authorities on their phone.
        let mark = hex::encode(&serial[serial.len() - 4..]);
        let mut params = blank(&format!("rusty-kv https {mark}"), &serial, AUTHORITY_BEGINS, AUTHORITY_ENDS);
        params.distinguished_name.push(DnType::OrganizationName, cluster_name);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let domains = DOMAINS.iter().map(|domain| GeneralSubtree::DnsName((*domain).to_owned()));
        let networks = NETWORKS.iter().map(|(network, length)| {
            GeneralSubtree::IpAddress(CidrSubnet::from_addr_prefix(*network, *length as u8))
        });
        params.name_constraints = Some(NameConstraints {
            permitted_subtrees: domains.chain(networks).collect(),
            excluded_subtrees: Vec::new(),
        });
        let cert = params.self_signed(key.inner()).map_err(no_randomness)?.der().to_vec();
        Ok(WebAuthority { cert, issuer: Issuer::new(params, key.into_inner()) })
    }

    /// Loads an existing authority.
    pub fn from_der(cert_der: &[u8], key_pkcs8_der: &[u8]) -> Result<WebAuthority, Error> {
        let key = KeyPair::from_pkcs8(key_pkcs8_der)?.into_inner();
        let certified = certificate::read(cert_der, |cert| Ok(cert.subject_public_key_info().to_vec()))?;
        if certified != key.subject_public_key_info() {
            return Err(Error::KeyMismatch);
        }
        let issuer = Issuer::from_ca_cert_der(&CertificateDer::from(cert_der), key)
            .map_err(|why| Error::malformed("authority", why))?;
        Ok(WebAuthority { cert: cert_der.to_vec(), issuer })
    }

    pub fn cert_der(&self) -> &[u8] {
        &self.cert
    }

    /// The private key, as PKCS 8.
    pub fn key_der(&self) -> &[u8] {
        self.issuer.key().serialized_der()
    }

    pub fn hash(&self) -> [u8; 32] {
        hash_of(&self.cert)
    }

    /// The TLS configuration of a server with a new key and a certificate for these names and addresses, as
    /// far as the authority may sign for them. `holder` is only for people who look at the certificate.
    pub fn server_config(
        &self,
        holder: &str,
        names: &[String],
        addresses: &[IpAddr],
        now: UnixSecs,
    ) -> Result<Arc<ServerConfig>, Error> {
        let names = names.iter().filter(|name| is_private_name(name)).map(|name| dns(name));
        let addresses = addresses.iter().filter(|address| is_private_address(**address));
        let subjects = names.chain(addresses.copied().map(SanType::IpAddress)).collect();
        let key = KeyPair::make()?;
        let leaf = self.sign(&key, holder, subjects, now)?;
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.key_der().to_vec()));
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut config = ServerConfig::builder_with_provider(provider)
            // Cameras and old players know nothing newer than TLS 1.2.
            .with_protocol_versions(&[&TLS13, &TLS12])
            .expect("ring speaks both")
            .with_no_client_auth()
            .with_single_cert(vec![CertificateDer::from(leaf)], key)
            .map_err(Error::Tls)?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }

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
            blank(&format!("rusty-kv node {holder}"), &certificate::new_serial(now)?, begins, ends);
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

fn blank(name: &str, serial: &[u8], begins: UnixSecs, ends: UnixSecs) -> CertificateParams {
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
    use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConnection, pki_types::ServerName};
    use webpki::{EndEntityCert, KeyUsage};

    use super::*;
    use crate::clock::GivenTime;

    const NOW: UnixSecs = UnixSecs(1_800_000_000);

    fn authority() -> WebAuthority {
        let made = WebAuthority::make("garden", NOW).unwrap();
        WebAuthority::from_der(made.cert_der(), made.key_der()).unwrap()
    }

    fn leaf(authority: &WebAuthority, subjects: Vec<SanType>) -> Vec<u8> {
        authority.sign(&KeyPair::make().unwrap(), "pi1", subjects, NOW).unwrap()
    }

    fn verify(authority: &WebAuthority, leaf: &[u8], at: UnixSecs) -> Result<(), webpki::Error> {
        let (cert, leaf) = (CertificateDer::from(authority.cert_der()), CertificateDer::from(leaf));
        let anchors = [webpki::anchor_from_trusted_cert(&cert).unwrap()];
        let leaf = EndEntityCert::try_from(&leaf).unwrap();
        let algorithms = &[webpki::ring::ECDSA_P256_SHA256];
        leaf.verify_for_usage(algorithms, &anchors, &[], at.for_tls(), KeyUsage::server_auth(), None, None)
            .map(drop)
    }

    #[test]
    fn a_certificate_outside_of_private_networks_is_refused_by_everybody() {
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
    fn old_and_new_clients_are_served_under_the_nodes_names() {
        let authority = authority();
        let names = ["pi1.local".to_owned(), "pi1.example".to_owned()];
        let addresses = ["192.168.1.7".parse().unwrap(), "8.8.8.8".parse().unwrap()];
        let server = authority.server_config("pi1", &names, &addresses, NOW).unwrap();
        for version in [&TLS12, &TLS13] {
            for name in ["pi1.local", "192.168.1.7"] {
                let mut roots = RootCertStore::empty();
                roots.add(CertificateDer::from(authority.cert_der().to_vec())).unwrap();
                let provider = Arc::new(rustls::crypto::ring::default_provider());
                let config =
                    ClientConfig::builder_with_details(provider, Arc::new(GivenTime(Arc::new(|| NOW))))
                        .with_protocol_versions(&[version])
                        .unwrap()
                        .with_root_certificates(roots)
                        .with_no_client_auth();
                let mut client =
                    ClientConnection::new(Arc::new(config), ServerName::try_from(name).unwrap()).unwrap();
                let mut server = ServerConnection::new(server.clone()).unwrap();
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
                assert_eq!(client.protocol_version(), Some(version.version));
            }
        }
    }
}

//! The choice of the cipher, for every TLS connection.
//!
//! AES-GCM is the fastest on a CPU with instructions for it, and ChaCha20-Poly1305 on any other, such as that
//! of a Raspberry Pi 3 or 4. The slower end limits a connection, so ChaCha20 is used if either end lacks them:
//! - A client without them offers ChaCha20 first, and a server with them follows the client's order.
//! - A server without them chooses ChaCha20 whenever the client offers it.
//!
//! Only the order changes. No cipher is removed, so every peer can still connect.

use rustls::crypto::{CryptoProvider, ring};
use rustls::{CipherSuite, ServerConfig};

const CHACHA20: [CipherSuite; 3] = [
    CipherSuite::TLS13_CHACHA20_POLY1305_SHA256,
    CipherSuite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
    CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
];

/// Returns the cryptography for a TLS configuration, with the cipher that is fastest on this CPU first.
pub fn crypto_provider() -> CryptoProvider {
    provider_for(has_aes_instructions())
}

#[expect(deprecated, reason = "ring has no post-quantum key exchange, which our older nodes lack as well")]
fn ring_defaults() -> CryptoProvider {
    ring::default_provider()
}

/// Returns ring's provider with the ChaCha20 suites last if `has_aes`, and first otherwise.
fn provider_for(has_aes: bool) -> CryptoProvider {
    let mut provider = ring_defaults();
    provider.cipher_suites.sort_by_key(|suite| CHACHA20.contains(&suite.suite()) == has_aes);
    provider
}

/// Lets a server that prefers ChaCha20 overrule its clients. A browser on a PC offers AES first.
pub(crate) fn set_server_order(config: &mut ServerConfig) {
    let first = config.crypto_provider().cipher_suites.first();
    config.ignore_client_order = first.is_some_and(|suite| CHACHA20.contains(&suite.suite()));
}

/// Returns whether this CPU accelerates AES-GCM. That takes carry-less multiplication too, which the `aes`
/// feature of arm64 includes.
fn has_aes_instructions() -> bool {
    #[cfg(target_arch = "aarch64")]
    return std::arch::is_aarch64_feature_detected!("aes");
    #[cfg(any(target_arch = "x86_64", target_arch = "x86"))]
    return is_x86_feature_detected!("aes") && is_x86_feature_detected!("pclmulqdq");
    // ring has no AES instructions for other architectures.
    #[cfg(not(any(target_arch = "aarch64", target_arch = "x86_64", target_arch = "x86")))]
    return false;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::pki_types::{PrivateKeyDer, ServerName};
    use rustls::version::{TLS12, TLS13};
    use rustls::{ClientConfig, ClientConnection, Connection, RootCertStore, ServerConnection};

    use super::*;

    const NAME: &str = "pi1.local";

    /// Creates a server that follows the client's order of ciphers, and a root store that trusts it.
    fn server(provider: CryptoProvider) -> (ServerConfig, RootCertStore) {
        let self_signed = rcgen::generate_simple_self_signed([NAME.to_owned()]).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(self_signed.cert.der().clone()).unwrap();

        let key = PrivateKeyDer::Pkcs8(self_signed.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![self_signed.cert.der().clone()], key)
            .unwrap();
        (config, roots)
    }

    /// Like `server`, but chooses the cipher by this module's rules.
    fn current_server(has_aes: bool) -> (ServerConfig, RootCertStore) {
        let (mut config, roots) = server(provider_for(has_aes));
        set_server_order(&mut config);
        (config, roots)
    }

    /// Whether handshakes agree on ChaCha20, with TLS 1.2 and with TLS 1.3.
    fn uses_chacha20(client: CryptoProvider, (server, roots): (ServerConfig, RootCertStore)) -> [bool; 2] {
        [&TLS12, &TLS13].map(|version| {
            let config = ClientConfig::builder_with_provider(Arc::new(client.clone()))
                .with_protocol_versions(&[version])
                .unwrap()
                .with_root_certificates(roots.clone())
                .with_no_client_auth();
            let name = ServerName::try_from(NAME).unwrap();
            let mut from = Connection::from(ClientConnection::new(Arc::new(config), name).unwrap());
            let mut to = Connection::from(ServerConnection::new(Arc::new(server.clone())).unwrap());

            while from.is_handshaking() || to.is_handshaking() {
                let mut wire = Vec::new();
                assert!(from.write_tls(&mut wire).unwrap() > 0, "both ends wait for each other");
                to.read_tls(&mut &wire[..]).unwrap();
                to.process_new_packets().unwrap();
                (from, to) = (to, from);
            }

            format!("{:?}", to.negotiated_cipher_suite().unwrap()).contains("CHACHA20")
        })
    }

    #[test]
    fn aes_is_used_only_if_both_ends_have_it() {
        for (client, server) in [(true, true), (true, false), (false, true), (false, false)] {
            let used = uses_chacha20(provider_for(client), current_server(server));
            assert_eq!(used, [!(client && server); 2], "client has AES: {client}, server: {server}");
        }
    }

    /// Older versions use rustls' defaults.
    #[test]
    fn older_peers_follow_the_newer_end() {
        for has_aes in [true, false] {
            assert_eq!(uses_chacha20(ring_defaults(), current_server(has_aes)), [!has_aes; 2]);
            assert_eq!(uses_chacha20(provider_for(has_aes), server(ring_defaults())), [!has_aes; 2]);
        }
    }

    #[test]
    fn camera_without_chacha20_connects() {
        let mut camera = ring_defaults();
        camera.cipher_suites.retain(|suite| !CHACHA20.contains(&suite.suite()));
        assert_eq!(uses_chacha20(camera, current_server(false)), [false; 2]);
    }
}

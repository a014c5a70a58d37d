//! A certificate for https that somebody else has issued, such as Let's Encrypt.
//!
//! It is accepted if its key belongs to it and it has a host name. Its issuer and its validity are for the clients
//! to judge: a board knows neither their roots nor, for certain, the time.

use std::{fmt, sync::Arc};

use rustls::{
    InconsistentKeys, ServerConfig,
    pki_types::{
        CertificateDer, PrivateKeyDer, ServerName,
        pem::{self, PemObject as _},
    },
    sign::{CertifiedKey, SingleCertAndKey},
};
use webpki::EndEntityCert;
use x509_parser::parse_x509_certificate;

use crate::{Error, UnixSecs, ciphers, web::https_config};

/// The longest file with a chain or a key. A chain of four RSA certificates has 8 KiB.
pub const PEM_FILE_MAX_BYTES: usize = 64 << 10;

/// The owner's own certificate for https, with a TLS configuration that serves it.
pub struct CustomCertificate {
    leaf: CertificateDer<'static>,
    config: Arc<ServerConfig>,
    pub not_before: UnixSecs,
    pub not_after: UnixSecs,
}

impl CustomCertificate {
    /// Loads a certificate chain and its private key. The chain must begin with the server's certificate. One
    /// text that contains both may be passed twice.
    pub fn from_pem(chain_pem: &[u8], key_pem: &[u8]) -> Result<CustomCertificate, Error> {
        Error::check_size("certificate", chain_pem.len(), PEM_FILE_MAX_BYTES)?;
        Error::check_size("private key", key_pem.len(), PEM_FILE_MAX_BYTES)?;
        // A key in OpenSSL's traditional format names its cipher in headers, which the parser takes for damage.
        if String::from_utf8_lossy(key_pem).contains("ENCRYPTED") {
            return Err(Error::malformed("private key", "it has a passphrase; `openssl pkey` removes that"));
        }

        let chain: Vec<_> = CertificateDer::pem_slice_iter(without_bom(chain_pem))
            .collect::<Result<_, _>>()
            .map_err(|_| Error::malformed("certificate", "its PEM text is damaged or incomplete"))?;
        let leaf = chain.first().cloned();
        let leaf = leaf.ok_or_else(|| Error::malformed("certificate", "there is none in PEM format"))?;

        // The parser's own errors are replaced, because they can quote the key.
        let key = PrivateKeyDer::from_pem_slice(without_bom(key_pem)).map_err(|error| match error {
            pem::Error::NoItemsFound => Error::malformed("private key", "there is none in PEM format"),
            _ => Error::malformed("private key", "its PEM text is damaged or incomplete"),
        })?;

        let (_, parsed) =
            parse_x509_certificate(&leaf).map_err(|why| Error::malformed("certificate", why))?;
        let validity = parsed.validity();
        let [not_before, not_after] = [validity.not_before, validity.not_after]
            .map(|time| UnixSecs(time.timestamp().try_into().unwrap_or(0)));
        if !EndEntityCert::try_from(&leaf).is_ok_and(|leaf| leaf.valid_dns_names().next().is_some()) {
            let why = "the first one has no host name (subjectAltName); the server's must come first";
            return Err(Error::malformed("certificate", why));
        }

        let provider = Arc::new(ciphers::crypto_provider());
        let certified_key = CertifiedKey::from_der(chain, key, &provider).map_err(|error| match error {
            rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => Error::KeyMismatch,
            _ => {
                Error::malformed("private key", "it is not RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519")
            }
        })?;
        let config = https_config(provider, Arc::new(SingleCertAndKey::from(certified_key)));
        Ok(CustomCertificate { leaf, config, not_before, not_after })
    }

    /// Returns the TLS configuration for a client that asks for `name` (SNI), or `None` if the certificate
    /// does not cover that name.
    pub fn config_for(&self, name: &str) -> Option<Arc<ServerConfig>> {
        let leaf = EndEntityCert::try_from(&self.leaf).ok()?;
        leaf.verify_is_valid_for_subject_name(&ServerName::try_from(name).ok()?).ok()?;
        Some(self.config.clone())
    }
}

impl fmt::Debug for CustomCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CustomCertificate").field("not_after", &self.not_after).finish_non_exhaustive()
    }
}

/// Strips the byte order mark that editors on Windows write.
fn without_bom(text: &[u8]) -> &[u8] {
    text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::to_pem;

    /// Returns a self-signed certificate for `names`, and its key, both as PEM.
    fn issue(names: &[&str]) -> (String, String) {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let self_signed = rcgen::generate_simple_self_signed(names).unwrap();
        let key = to_pem(&self_signed.signing_key.serialize_der()).replace("CERTIFICATE", "PRIVATE KEY");
        (to_pem(self_signed.cert.der()), key)
    }

    fn load(chain: &str, key: &str) -> Result<CustomCertificate, Error> {
        CustomCertificate::from_pem(chain.as_bytes(), key.as_bytes())
    }

    #[test]
    fn is_chosen_only_for_its_names() {
        let (chain, key) = issue(&["cams.example", "*.home.example"]);
        let certificate = load(&chain, &key).unwrap();

        for (name, is_covered) in [
            ("cams.example", true),
            ("CAMS.example", true),
            ("pi1.home.example", true),
            ("home.example", false),
            ("a.pi1.home.example", false),
            ("cams.local", false),
            ("", false),
        ] {
            assert_eq!(certificate.config_for(name).is_some(), is_covered, "{name}");
        }
    }

    #[test]
    fn one_file_from_windows_may_have_both() {
        let (chain, key) = issue(&["cams.example"]);
        for both in [format!("{key}{chain}"), format!("{chain}a comment\n{key}")] {
            let both = format!("\u{feff}{}", both.replace('\n', "\r\n"));
            load(&both, &both).unwrap();
        }
    }

    #[test]
    fn errors_name_the_mistake_and_quote_no_key() {
        let ((chain, key), (_, other_key)) = (issue(&["cams.example"]), issue(&["cams.example"]));
        let (nameless, nameless_key) = issue(&["192.168.1.7"]);
        let padded = |bytes: usize| chain.clone() + &"\n".repeat(bytes - chain.len());
        load(&padded(PEM_FILE_MAX_BYTES), &key).unwrap();

        for (chain, key, expected) in [
            (&chain[..], &other_key[..], "does not belong"),
            (&key, &chain, "there is none in PEM"),
            ("", &key, "there is none in PEM"),
            (&chain, &key.replace("PRIVATE", "ENCRYPTED PRIVATE"), "passphrase"),
            (&chain, &key.replacen("-\n", "-\nProc-Type: 4,ENCRYPTED\n\n", 1), "passphrase"),
            (&chain[..chain.len() / 2], &key, "incomplete"),
            (&chain, &key[..key.len() / 2], "incomplete"),
            (&nameless, &nameless_key, "no host name"),
            (&padded(PEM_FILE_MAX_BYTES + 1), &key, "more than the 65536"),
        ] {
            let error = load(chain, key).unwrap_err().to_string();
            assert!(error.contains(expected) && error.len() < 120, "{expected}: {error}");
        }
    }
}

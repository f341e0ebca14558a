//! The certificates of a drill: a new CA, one for the loopback interface, and one for clients.

use std::error::Error;

use lifeboat_harness::ProxyTls;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use time::{Duration, OffsetDateTime};

use super::config::TlsRules;

/// The texts are PEM. The keys of the CA and the server are never written.
pub struct Certificates {
    pub rules: TlsRules,
    pub server: ProxyTls,
    pub authority: String,
    pub client: String,
    pub client_key: String,
}

impl Certificates {
    pub fn create(rules: TlsRules) -> Result<Self, String> {
        Self::try_create(rules).map_err(|error| format!("cannot create a certificate: {error}"))
    }

    fn try_create(rules: TlsRules) -> Result<Self, Box<dyn Error>> {
        let mut authority = parameters("Lifeboat drill CA", &[])?;
        authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;

        let issue = |purpose| {
            let mut certificate = parameters("Lifeboat drill", &["127.0.0.1", "localhost"])?;
            certificate.extended_key_usages = vec![purpose];
            // Python requires it from 3.13 on.
            certificate.use_authority_key_identifier_extension = true;
            let key = KeyPair::generate()?;
            Ok::<_, rcgen::Error>((
                certificate.signed_by(&key, &authority)?.pem(),
                key.serialize_pem(),
            ))
        };
        let (server, server_key) = issue(ExtendedKeyUsagePurpose::ServerAuth)?;
        let (client, client_key) = issue(ExtendedKeyUsagePurpose::ClientAuth)?;

        let mut server = ProxyTls::from_pem(server.as_bytes(), server_key.as_bytes())?;
        if rules.verifies_clients {
            server = server.verify_clients(authority.pem().as_bytes())?;
        }
        if let Some(fallback) = rules.fallback {
            server = server.handshake_first_or_after(fallback);
        } else if rules.is_first {
            server = server.handshake_first();
        }
        Ok(Self {
            rules,
            server,
            authority: authority.pem(),
            client,
            client_key,
        })
    }
}

fn parameters(name: &str, hosts: &[&str]) -> Result<CertificateParams, rcgen::Error> {
    let mut parameters =
        CertificateParams::new(Vec::from_iter(hosts.iter().map(|&host| host.into())))?;
    parameters.distinguished_name.push(DnType::CommonName, name);
    // Some systems reject certificates that are valid for years.
    parameters.not_before = OffsetDateTime::now_utc() - Duration::DAY;
    parameters.not_after = parameters.not_before + Duration::days(365);
    Ok(parameters)
}

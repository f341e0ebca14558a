//! How an application logs in at its addresses, and why it could not.
//!
//! The proxies replace its login and end its TLS, so that the recording sees plain bytes.

use std::path::Path;

use lifeboat_harness::{Cluster, Credentials, LoginProblem, ProxyLogin, ProxyTls};

use lifeboat_spec::internal::AppSpec;
use lifeboat_spec::internal::access::{Certificates, TlsRules};

/// Returns the login of an application's addresses, and the certificate of their CA as PEM if that is new. Paths are relative to
/// `directory`.
pub(crate) fn proxy_login(
    spec: &AppSpec,
    user: &Credentials,
    cluster: &Cluster,
    directory: &Path,
) -> Result<(ProxyLogin, Option<String>), String> {
    let mut login = ProxyLogin::new(user).keep(cluster.system_credentials());
    if spec.allows_other_users {
        login = login.allow_other_users();
    }
    let Some(settings) = &spec.tls else {
        return Ok((login, None));
    };
    let (mut tls, authority) = match &settings.files {
        Some((certificate, key)) => (read_certificate(directory, certificate, key)?, None),
        None => {
            let certificates = Certificates::create(TlsRules::default())?;
            (certificates.server, Some(certificates.authority))
        }
    };
    if settings.is_first {
        tls = tls.handshake_first();
    }
    Ok((login.tls(tls), authority))
}

fn read_certificate(directory: &Path, certificate: &str, key: &str) -> Result<ProxyTls, String> {
    let read = |field: &str, path: &str| {
        let path = directory.join(path);
        lifeboat_files::read(&path)
            .map_err(|error| format!("`{field}`: cannot read {}: {error}", path.display()))
    };
    let (chain, secret) = (read("tls_certificate", certificate)?, read("tls_key", key)?);
    ProxyTls::from_pem(&chain, &secret).map_err(|error| {
        format!("cannot use `tls_certificate` {certificate} with `tls_key` {key}: {error}")
    })
}

/// Whether a problem shows that the drill turned a client of the application away. Health checks and stopped clients also
/// abandon connections, and other users are not the application.
pub(super) fn is_refusal(problem: &LoginProblem) -> bool {
    !matches!(problem, LoginProblem::Abandoned | LoginProblem::OtherUser)
}

/// Describes what a client did, and what helps.
pub(super) fn explain(problem: &LoginProblem, spec: &AppSpec) -> String {
    let tls = spec.tls.as_ref().map(|tls| {
        let trust = match &tls.files {
            Some((certificate, _)) => {
                format!(
                    "that it trusts {certificate}, that this is valid for 127.0.0.1 or localhost"
                )
            }
            None => String::from("that it trusts the CA in $NATS_CA"),
        };
        format!("check {trust}, and that `tls_first` matches its own setting")
    });
    let advice = tls.unwrap_or_else(|| String::from("if it requires TLS, set `tls = true`"));
    match problem {
        LoginProblem::Abandoned => format!("it ended before its login; {advice}"),
        LoginProblem::OtherProtocol => String::from(
            "it did not begin with the CONNECT of the NATS protocol; WebSocket and MQTT are not supported",
        ),
        LoginProblem::UnexpectedTls => String::from(
            "it began a TLS handshake; set `tls = true`, or `tls_first = true` if it does not wait for the greeting",
        ),
        LoginProblem::MissingTls => {
            String::from("it did not use TLS; remove the fields for TLS from its [[app]]")
        }
        LoginProblem::TlsFailed(reason) => format!("its TLS handshake failed ({reason}); {advice}"),
        LoginProblem::OtherUser => String::from(
            "it has its own login, and runs as another user or not on Linux; let it use $NATS_USER and \
             $NATS_PASSWORD, or set `allow_other_users = true`",
        ),
        other => format!("{other:?}"),
    }
}

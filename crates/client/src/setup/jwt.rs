//! Reads the claims of JWTs. Servers check their signatures.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use time::OffsetDateTime;

/// The JWT of an account or a user.
#[derive(Clone)]
pub struct Jwt {
    pub text: String,
    pub name: String,
    /// The public key of the account or the user.
    pub key: String,
    pub issuer: String,
    /// Seconds since 1970.
    pub issued_at: u64,
    pub is_expired: bool,
    /// The public key of the account, or of the user's account.
    pub account: String,
    /// Whether a user may not use all subjects, or has the permissions of a scoped signing key.
    pub is_restricted: bool,
    /// Whether the permissions of a user are in the JWT of its account.
    pub is_scoped: bool,
    /// The claims that are specific to NATS.
    pub content: Value,
}

impl Jwt {
    /// Parses the JWT of the account with this public key.
    pub fn of_account(id: &str, text: &str) -> Option<Self> {
        Self::parse(text, 'A').filter(|jwt| jwt.account == id)
    }

    pub fn of_user(text: &str) -> Option<Self> {
        Self::parse(text, 'U')
    }

    /// `kind` is the first letter of the subject's public key.
    fn parse(text: &str, kind: char) -> Option<Self> {
        let [_, claims, _] = Vec::from_iter(text.trim().split('.'))[..] else {
            return None;
        };
        let claims: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()?;
        let subject = claims["sub"].as_str().filter(|key| key.starts_with(kind))?;
        let (issuer, content) = (claims["iss"].as_str()?, &claims["nats"]);
        let signed_for = content["issuer_account"]
            .as_str()
            .or(claims["issuer_account"].as_str());
        let has_rules = |field| {
            content[field]
                .as_object()
                .is_some_and(|rules| !rules.is_empty())
        };
        // Servers require that the JWT of a scoped user has no limits of its own. Any other user needs them to connect.
        let has_limits = ["subs", "data", "payload"]
            .iter()
            .any(|limit| content[limit].as_i64().is_some_and(|limit| limit != 0));
        let is_scoped = signed_for.is_some() && !has_limits;
        Some(Self {
            text: text.trim().to_owned(),
            name: claims["name"].as_str().unwrap_or(subject).to_owned(),
            key: subject.to_owned(),
            issuer: issuer.to_owned(),
            issued_at: claims["iat"].as_u64().unwrap_or(0),
            is_expired: claims["exp"]
                .as_i64()
                .is_some_and(|end| end > 0 && end < OffsetDateTime::now_utc().unix_timestamp()),
            account: if kind == 'A' {
                subject
            } else {
                signed_for.unwrap_or(issuer)
            }
            .to_owned(),
            is_restricted: has_rules("pub") || has_rules("sub") || is_scoped,
            is_scoped,
            content: content.clone(),
        })
    }
}

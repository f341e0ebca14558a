//! Reads the permissions in the JWT of a user. The seed is not needed.

use std::path::Path;

use lifeboat_client::internal::Jwt;
use lifeboat_files::read_settings;
use lifeboat_model::internal::decode_text;
use serde_json::{Map, Value, json};

use super::config::bar_of_types;
use lifeboat_check::history::Bar;

/// Reads a credentials file, or a file with only its JWT.
pub fn read_jwt(path: &Path) -> Result<Jwt, String> {
    let content =
        read_settings(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let text = decode_text(&content)
        .map_err(|reason| format!("cannot read {}: {reason}", path.display()))?;
    text.split_whitespace().find_map(Jwt::of_user).ok_or_else(|| {
        format!("{} has no JWT of a user; expected a credentials file, as `nsc generate creds` writes it", path.display())
    })
}

/// Says why servers refuse the user of a JWT, whatever it does.
pub fn bar_of(jwt: &Jwt) -> Option<Bar> {
    let expired = jwt.is_expired.then_some(Bar::Expired);
    expired.or_else(|| bar_of_types(&jwt.content["allowed_connection_types"]))
}

/// Returns them in the form of a server configuration.
pub fn permissions_of(jwt: &Jwt) -> Option<Value> {
    let claims = &jwt.content;
    let mut permissions = Map::new();
    for (claim, setting) in [("pub", "publish"), ("sub", "subscribe")] {
        for list in ["allow", "deny"] {
            if let Some(subjects) = claims[claim][list]
                .as_array()
                .filter(|subjects| !subjects.is_empty())
            {
                permissions.entry(setting).or_insert_with(|| json!({}))[list] = json!(subjects);
            }
        }
    }
    if claims["resp"].is_object() {
        let number = |name| claims["resp"][name].as_i64().unwrap_or(0);
        let responses = json!({ "max": number("max"), "expires": format!("{}ns", number("ttl")) });
        permissions.insert(String::from("allow_responses"), responses);
    }
    (!permissions.is_empty()).then_some(Value::Object(permissions))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_encoding_is_named_as_the_reason() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"caf\xe9").unwrap();
        let error = read_jwt(file.path()).err().unwrap();
        assert!(error.ends_with("save the file as UTF-8"), "{error}");
    }
}

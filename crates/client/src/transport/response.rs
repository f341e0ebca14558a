//! Decodes the responses of the JetStream API.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::{RequestError, Result};

/// The number of characters of an invalid response that an error contains.
const EXCERPT_CHARS: usize = 300;

/// Decodes the response to an API call. Returns an error if it contains one.
pub(crate) fn decode<T: DeserializeOwned>(subject: &str, response: &[u8]) -> Result<T> {
    #[derive(Deserialize)]
    struct ApiError {
        code: u16,
        #[serde(default)]
        err_code: u32,
        #[serde(default)]
        description: String,
    }
    let response: Value =
        serde_json::from_slice(response).map_err(RequestError::unreadable(subject))?;
    if let Some(error) = response.get("error") {
        let error = ApiError::deserialize(error).map_err(RequestError::unreadable(subject))?;
        return Err(RequestError::Rejected {
            subject: subject.to_owned(),
            code: error.code,
            err_code: error.err_code,
            description: error.description,
        });
    }
    T::deserialize(&response).map_err(|error| {
        let excerpt: String = response.to_string().chars().take(EXCERPT_CHARS).collect();
        RequestError::unreadable(subject)(format!("{error}: {excerpt}"))
    })
}

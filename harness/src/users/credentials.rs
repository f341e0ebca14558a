//! The logins of a cluster.

/// A user of an account.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Credentials {
    /// The account of the user.
    pub account: String,
    /// The name of the user.
    pub user: String,
    /// The password, which is random for each cluster. It is empty in operator mode.
    pub password: String,
    /// The name of the account in stores: its public key in operator mode, and otherwise its name.
    pub account_id: String,
    /// In [operator mode](crate::ClusterBuilder::operator), the content of the user's credentials file.
    pub creds: Option<String>,
}

impl Credentials {
    pub(crate) fn random(account: &str, user: &str) -> Self {
        Self {
            account: account.to_owned(),
            account_id: account.to_owned(),
            creds: None,
            user: user.to_owned(),
            password: new_password(),
        }
    }
}

/// It begins with a letter, because nats.js takes the first digits after any colon of a URL for the port.
pub(crate) fn new_password() -> String {
    format!("p{}{}", random_hex(), random_hex())
}

/// Returns 64 random bits in hexadecimal.
pub(crate) fn random_hex() -> String {
    let bits = getrandom::u64().expect("the system has a source of randomness");
    format!("{bits:016x}")
}

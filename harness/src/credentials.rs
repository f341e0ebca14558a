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

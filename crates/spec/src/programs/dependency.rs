//! A database or another service that an application calls through a proxy of the drill.

/// The variables that the drill sets itself, or that a shell needs.
const RESERVED: [&str; 4] = ["NATS_", "LIFEBOAT_", "PATH", "HOME"];

#[derive(Debug, Clone)]
pub struct Dependency {
    /// The variable in which the application gets the address of the proxy.
    pub name: String,
    /// `HOST:PORT`
    pub address: String,
}

#[derive(Debug, thiserror::Error)]
pub enum DependencyError {
    #[error("the name has to be that of a variable, such as DATABASE")]
    Name,
    #[error("the drill needs the variable with that name; choose another one")]
    Reserved,
    #[error(
        "the address has to be HOST:PORT, such as 127.0.0.1:5432; build a URL from it in the command"
    )]
    Address,
}

impl Dependency {
    /// # Errors
    /// If the name or the address is invalid.
    pub fn new(name: &str, address: &str) -> Result<Self, DependencyError> {
        let is_part = |character: char| character.is_ascii_alphanumeric() || character == '_';
        if name.starts_with(|character: char| character.is_ascii_digit())
            || name.is_empty()
            || !name.chars().all(is_part)
        {
            return Err(DependencyError::Name);
        }
        let is_reserved = |reserved: &&str| {
            name == *reserved || (reserved.ends_with('_') && name.starts_with(reserved))
        };
        if RESERVED.iter().any(is_reserved) {
            return Err(DependencyError::Reserved);
        }
        let (host, port) = address.rsplit_once(':').ok_or(DependencyError::Address)?;
        if host.is_empty()
            || host.contains(['/', '@', ' '])
            || !matches!(port.parse::<u16>(), Ok(1..))
        {
            return Err(DependencyError::Address);
        }
        Ok(Self {
            name: name.to_owned(),
            address: address.to_owned(),
        })
    }
}

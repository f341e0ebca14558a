//! Collects the users and the TLS of production from the files that a scenario and its scripts name.

use lifeboat_spec::internal::Setup;
use lifeboat_spec::internal::access::{Access, Scripts};

/// Checks the scripts and the users that a scenario names, and describes what applies to its commands.
pub fn check_access(setup: &Setup) -> Result<Vec<String>, String> {
    for command in setup.commands() {
        Scripts::read(&command.text, &setup.directory)
            .check_line_endings()
            .map_err(|error| error.to_string())?;
    }
    let access = read_access(setup)?;
    let names = access.names();
    let users =
        (!names.is_empty()).then(|| format!("users, with new secrets: {}", names.join(", ")));
    let tls = access.tls.map(|rules| match rules.verifies_clients {
        true => String::from("commands need TLS with a client certificate"),
        false => String::from("commands need TLS"),
    });
    Ok(users
        .into_iter()
        .chain(tls)
        .filter(|_| !setup.commands().is_empty())
        .collect())
}

pub(super) fn read_access(setup: &Setup) -> Result<Access, String> {
    let (cluster, directory) = (&setup.cluster, &setup.directory);
    let config = cluster
        .config
        .as_ref()
        .map(|file| directory.join(&file.path));
    let mut access =
        Access::read(config.as_deref(), &cluster.account).map_err(|error| error.to_string())?;
    if let Some(is_required) = cluster.access.tls {
        access.tls = is_required.then(|| access.tls.unwrap_or_default());
    }
    for file in &cluster.access.credentials {
        access
            .add_credentials(&directory.join(file))
            .map_err(|reason| format!("`credentials`: {reason}"))?;
    }

    let commands = setup.commands();
    if !cluster.has_operator && !setup.is_on_kubernetes() {
        let files = commands
            .iter()
            .flat_map(|command| Scripts::read(&command.text, directory).files);
        for file in files.filter(|file| {
            file.extension()
                .is_some_and(|extension| extension == "creds")
        }) {
            // If the script logs in with a file that is left out here, the result says so.
            access.add_credentials(&file).ok();
        }
    }

    let of_contexts = setup.context_tables.values().map(|context| &context.user);
    for user in commands
        .iter()
        .map(|command| &command.user)
        .chain(of_contexts)
        .flatten()
    {
        access.login_of(user)?;
    }
    Ok(access)
}

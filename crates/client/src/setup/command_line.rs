//! Writes `lifeboat` commands that connect like a given connection, and that a shell can run as they are.

use std::path::Path;

use super::context::read_context;
use super::login::{KeyFile, Login, without_login};
use super::settings::ConnectSettings;

/// The options that select a server and an account. They contain no secrets.
#[derive(Debug, Clone, Default)]
pub(crate) struct ConnectOptions {
    /// Each option with its value, if it has one.
    options: Vec<(&'static str, Option<String>)>,
    /// The variable that has to contain the secret of the login.
    secret_variable: Option<&'static str>,
}

impl ConnectOptions {
    /// Describes settings. Options that `context` already has are left out, and so is its login.
    pub(crate) fn of(settings: &ConnectSettings, context: Option<&str>) -> Self {
        let context = context.and_then(|name| Some((name, read_context(name).ok()?)));
        let mut own = Self::without_context(settings);
        // The `nats` CLI prefers the user of a context to --creds, and no option shows another password.
        let context = context.filter(|(_, context)| {
            password_of(context).is_none_or(|saved| Some(saved) == password_of(settings))
        });
        let Some((name, context)) = context else {
            own.options.insert(0, ("--no-context", None));
            return own;
        };
        let inherited = Self::without_context(&context);
        // With --server, a login in the context's address would be lost.
        let has_login = context.servers.iter().any(|server| server.contains('@'));
        let keeps_servers = !has_login || context.servers != settings.servers;
        own.options.retain(|option| {
            (option.0 == "--server" && keeps_servers) || !inherited.options.contains(option)
        });
        let is_file = name.contains('/') || (name.ends_with(".json") && Path::new(name).is_file());
        let name = if is_file { absolute(name) } else { name.into() };
        own.options.insert(0, ("--context", Some(name)));
        if own.secret_variable == inherited.secret_variable && !own.has("--user") {
            own.secret_variable = None;
        }
        own
    }

    fn has(&self, name: &str) -> bool {
        self.options.iter().any(|option| option.0 == name)
    }

    fn without_context(settings: &ConnectSettings) -> Self {
        let servers = settings.servers.iter().map(|server| without_login(server));
        let mut options = vec![("--server", Some(servers.collect::<Vec<_>>().join(",")))];
        let mut add = |name, value: Option<String>| options.extend(value.map(|v| (name, Some(v))));
        let file = |key: &KeyFile| match key {
            KeyFile::Path(path) => Some(absolute(path)),
            KeyFile::Text(_) => None,
        };
        let secret_variable = match &settings.effective_login() {
            Login::None => None,
            Login::Password { user, .. } => {
                add("--user", Some(user.clone()));
                Some("NATS_PASSWORD")
            }
            Login::Token(_) => Some("NATS_TOKEN"),
            Login::BearerJwt(_) => Some("NATS_JWT"),
            Login::Nkey(key) => {
                add("--nkey", file(key));
                file(key).is_none().then_some("NATS_NKEY")
            }
            Login::Credentials(key) => {
                add("--creds", file(key));
                file(key).is_none().then_some("NATS_CREDS")
            }
        };
        let (tls, client) = (&settings.tls, settings.tls.client.as_ref());
        add("--tlsca", tls.ca.as_ref().map(absolute));
        add("--tlscert", client.map(|(file, _)| absolute(file)));
        add("--tlskey", client.map(|(_, file)| absolute(file)));
        match &settings.api_prefix {
            Some(prefix) => add("--js-api-prefix", Some(prefix.clone())),
            None => add("--js-domain", settings.domain.clone()),
        }
        add("--inbox-prefix", settings.inbox_prefix.clone());
        if tls.handshake_first {
            options.push(("--tlsfirst", None));
        }
        let token = settings.additional_token().map(|_| "NATS_TOKEN");
        Self {
            options,
            secret_variable: secret_variable.or(token),
        }
    }

    pub(crate) fn words(&self) -> Vec<String> {
        let words = self.options.iter().map(|(name, value)| match value {
            Some(value) => option_words(name, value),
            None => vec![(*name).to_owned()],
        });
        words.flatten().collect()
    }

    /// Returns a command for a backup, between backticks, and the variable that it needs.
    pub(crate) fn command(&self, command: &str, backup: &Path) -> String {
        self.command_with(command, &[absolute(backup)])
    }

    /// Like [`Self::command`], with any arguments.
    pub(crate) fn command_with(&self, command: &str, arguments: &[String]) -> String {
        // The variable would take precedence over the context.
        let unset = if self.has("--server") {
            ""
        } else {
            "NATS_URL= "
        };
        let mut line = format!("`{unset}lifeboat {command}");
        for word in arguments.iter().chain(&self.words()) {
            line.extend([" ", &quote(word)]);
        }
        match self.secret_variable {
            Some(variable) => format!("{line}` (with the secret in {variable})"),
            None => format!("{line}`"),
        }
    }
}

fn password_of(settings: &ConnectSettings) -> Option<String> {
    let Login::Password { password, .. } = settings.effective_login() else {
        return None;
    };
    Some(password)
}

/// Returns an option with its value, which must not look like another option.
pub fn option_words(name: &str, value: &str) -> Vec<String> {
    match value.starts_with('-') {
        true => vec![format!("{name}={value}")],
        false => vec![name.to_owned(), value.to_owned()],
    }
}

/// The command may be run in another directory.
pub fn absolute(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    let absolute = std::path::absolute(path);
    absolute.as_deref().unwrap_or(path).display().to_string()
}

/// Whether a character could control a terminal or change the direction of its text, or is forbidden in XML.
pub fn is_unprintable(character: char) -> bool {
    let changes_direction = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let is_noncharacter = matches!(character, '\u{fffe}' | '\u{ffff}');
    changes_direction
        || is_noncharacter
        || (character.is_control() && !matches!(character, '\n' | '\t'))
}

/// Quotes a word of a command that users paste into a shell. The shell builds unprintable characters from their bytes.
pub fn quote(word: &str) -> String {
    let (mut quoted, mut start) = (String::new(), 0);
    // Quoting fails only for zero bytes, which are unprintable.
    let literal = |text| shlex::try_quote(text).unwrap_or_default();
    for (at, character) in word.match_indices(is_unprintable) {
        let octets: Vec<_> = character
            .bytes()
            .map(|byte| format!("\\{byte:03o}"))
            .collect();
        quoted.extend([
            &*literal(&word[start..at]),
            "\"$(printf '",
            &octets.concat(),
            "')\"",
        ]);
        start = at + character.len();
    }
    quoted + &literal(&word[start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_a_quoted_word_back() {
        for word in ["", "a'$(id) b", "AUDIT\u{202a}", "\u{1b}[8m'\r%s\u{9b}"] {
            let command = format!("printf %s {}", quote(word));
            assert!(!command.contains(is_unprintable), "{command:?}");
            let shell = std::process::Command::new("sh")
                .args(["-c", &command])
                .output();
            assert_eq!(shell.unwrap().stdout, word.as_bytes());
        }
    }

    #[test]
    fn command_has_the_connection_without_its_secrets() {
        let settings = ConnectSettings {
            servers: vec![String::from("nats://me:s3cret@host:4222")],
            domain: Some(String::from("hub")),
            ..ConnectSettings::default()
        };
        let options = ConnectOptions::of(&settings, None);
        assert_eq!(
            options.command("restore stream", Path::new("/b/x$(id)")),
            "`lifeboat restore stream '/b/x$(id)' --no-context --server nats://host:4222 --user me --js-domain hub` \
             (with the secret in NATS_PASSWORD)"
        );
    }
}

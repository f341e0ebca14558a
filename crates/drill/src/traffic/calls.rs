//! Names the calls on a connection to a dependency, such as `INSERT bills` or `POST /charges`.
//!
//! A name has no values. So the calls of two orders have the same names, and a report shows no secret.

use std::collections::HashMap;

use lifeboat_archive::internal::protocol::text;

/// Many clients of HTTP raise no error for a status, so a failure has to be one.
const HTTP_FAILURE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// After a closed connection, ioredis sends the command again for ever.
const REDIS_FAILURE: &[u8] = b"-ERR a drill has failed this command\r\n";
const TLS_HANDSHAKE: [u8; 2] = [0x16, 3];
/// The requests for TLS and GSSAPI, and the start of version 3.
const POSTGRES_GREETINGS: [&[u8]; 3] = [&[4, 210, 22, 47], &[4, 210, 22, 48], &[0, 3, 0]];
const MONGODB_MESSAGE: [u8; 4] = 2013_u32.to_le_bytes();
const MONGODB_QUERY: [u8; 4] = 2004_u32.to_le_bytes();
const MYSQL_QUERY: [u8; 2] = [0, 3];
const LOGIN_COMMANDS: [&str; 5] = ["AUTH", "CLIENT", "HELLO", "INFO", "ISMASTER"];
const SQL_VERBS: [&str; 13] = [
    "BEGIN",
    "CALL",
    "COMMIT",
    "COPY",
    "DELETE",
    "INSERT",
    "MERGE",
    "RELEASE",
    "ROLLBACK",
    "SAVEPOINT",
    "SELECT",
    "SET",
    "UPDATE",
];
/// Beyond this number of prepared statements, all are forgotten.
const MAX_STATEMENTS: usize = 1024;
const MAX_WORD: usize = 24;
const MAX_PATH_SEGMENTS: usize = 4;
/// Unreadable calls are alike if their sizes lie within one such step.
const SIZE_STEP: usize = 32;
const MAX_SIZE_CLASS: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CallName {
    /// All round trips with which a connection begins.
    Login,
    Words(String),
    Unreadable {
        size_class: usize,
    },
}

#[derive(Debug, Default)]
pub(crate) struct CallReader {
    protocol: Option<Protocol>,
    /// The names of PostgreSQL's prepared statements.
    statements: HashMap<Box<[u8]>, String>,
    is_logging_in: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Http,
    Postgres,
    Redis,
    Other,
}

impl CallName {
    pub(crate) fn words(&self) -> Option<String> {
        match self {
            Self::Login => Some(String::from("login")),
            Self::Words(words) => Some(words.clone()),
            Self::Unreadable { .. } => None,
        }
    }

    fn unreadable(request: &[u8]) -> Self {
        let size_class = (request.len() / SIZE_STEP).min(MAX_SIZE_CLASS);
        Self::Unreadable { size_class }
    }

    fn of_command(command: String) -> Self {
        if LOGIN_COMMANDS.contains(&command.to_uppercase().as_str()) {
            Self::Login
        } else {
            Self::Words(command)
        }
    }
}

impl CallReader {
    /// Reads the first bytes of a request. Returns nothing if it only continues a login, or prepares a statement.
    pub(crate) fn read(&mut self, request: &[u8]) -> Option<CallName> {
        let is_first = self.protocol.is_none();
        let name = match *self.protocol.get_or_insert_with(|| Protocol::of(request)) {
            _ if request.starts_with(&TLS_HANDSHAKE) => CallName::Login,
            Protocol::Postgres if is_first || request.first() == Some(&0) => CallName::Login,
            Protocol::Postgres => self.read_postgres(request)?,
            Protocol::Http => read_http(request).unwrap_or_else(|| CallName::unreadable(request)),
            Protocol::Redis => read_redis(request).unwrap_or_else(|| CallName::unreadable(request)),
            Protocol::Other => read_mongodb(request)
                .or_else(|| read_mysql(request))
                .or_else(|| read_word(request).map(CallName::of_command))
                .unwrap_or_else(|| CallName::unreadable(request)),
        };
        let was_logging_in = std::mem::replace(&mut self.is_logging_in, name == CallName::Login);
        (!(was_logging_in && self.is_logging_in)).then_some(name)
    }

    /// What the client of a failed call receives before its connection ends.
    pub(crate) fn failure(&self) -> &'static [u8] {
        match self.protocol {
            Some(Protocol::Http) => HTTP_FAILURE,
            Some(Protocol::Redis) => REDIS_FAILURE,
            Some(Protocol::Postgres | Protocol::Other) | None => &[],
        }
    }

    /// A message has a letter for its kind, and its length. The first one that runs a statement names the call.
    fn read_postgres(&mut self, request: &[u8]) -> Option<CallName> {
        let mut name = None;
        let mut rest = request;
        while let Some((&[kind, ref length @ ..], body)) = rest.split_first_chunk::<5>() {
            let length = (u32::from_be_bytes(*length) as usize).saturating_sub(4);
            let (body, after) = body.split_at(length.min(body.len()));
            let mut texts = body.split(|byte| *byte == 0);
            let [first, second] = [(); 2].map(|()| texts.next().unwrap_or_default());
            match kind {
                b'P' => self.prepare(first, second),
                b'Q' => name = name.or_else(|| Some(sql_words(first))),
                b'B' => name = name.or_else(|| self.statements.get(second).cloned()),
                b'p' => return Some(CallName::Login),
                b'C' | b'D' | b'H' | b'S' | b'X' => {}
                b'E' if name.is_some() => {}
                _ => {
                    return Some(
                        name.map_or_else(|| CallName::unreadable(request), CallName::Words),
                    );
                }
            }
            rest = after;
        }
        name.map(CallName::Words)
    }

    fn prepare(&mut self, statement: &[u8], sql: &[u8]) {
        if self.statements.len() >= MAX_STATEMENTS {
            self.statements.clear();
        }
        self.statements.insert(statement.into(), sql_words(sql));
    }
}

impl Protocol {
    fn of(request: &[u8]) -> Self {
        let code = request.get(4..).filter(|_| request.starts_with(&[0, 0]));
        if POSTGRES_GREETINGS
            .iter()
            .any(|greeting| code.is_some_and(|code| code.starts_with(greeting)))
        {
            Self::Postgres
        } else if read_http(request).is_some() {
            Self::Http
        } else if read_redis(request).is_some() {
            Self::Redis
        } else {
            Self::Other
        }
    }
}

fn read_http(request: &[u8]) -> Option<CallName> {
    let line = text(request.split(|byte| *byte == b'\r').next()?);
    let [method, target, "HTTP/1.0" | "HTTP/1.1"] = line.split(' ').collect::<Vec<_>>()[..] else {
        return None;
    };
    let segments = target.split('?').next()?.split('/').skip(1);
    let segments: Vec<_> = segments
        .take(MAX_PATH_SEGMENTS)
        .map(|segment| {
            if is_fixed_segment(segment) {
                segment
            } else {
                "*"
            }
        })
        .collect();
    let method = read_word(method.as_bytes())?;
    Some(CallName::Words(format!("{method} /{}", segments.join("/"))))
}

/// An ID or a token has digits or capitals. `v1` is neither.
fn is_fixed_segment(segment: &str) -> bool {
    let is_version = matches!(segment.as_bytes(), [b'v', b'0'..=b'9']);
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || b"-_.".contains(&byte);
    is_version || (segment.len() <= MAX_WORD && segment.bytes().all(is_plain))
}

/// A command is an array, whose first text follows two lines with lengths.
fn read_redis(request: &[u8]) -> Option<CallName> {
    let mut lines = request.strip_prefix(b"*")?.split(|byte| *byte == b'\n');
    let command = lines
        .nth(1)
        .filter(|line| line.starts_with(b"$"))
        .and(lines.next())?;
    Some(CallName::of_command(read_word(command)?.to_uppercase()))
}

/// The first key of the first document is the command. Drivers use the older kind of message only to greet.
fn read_mongodb(request: &[u8]) -> Option<CallName> {
    match *request.get(12..)?.first_chunk()? {
        MONGODB_QUERY => Some(CallName::Login),
        MONGODB_MESSAGE => {
            let key = request.get(26..)?.split(|byte| *byte == 0).next()?;
            let is_name = key.len() <= MAX_WORD && key.iter().all(u8::is_ascii_alphabetic);
            is_name.then(|| CallName::of_command(text(key)))
        }
        _ => None,
    }
}

fn read_mysql(request: &[u8]) -> Option<CallName> {
    let sql = request.get(3..)?.strip_prefix(&MYSQL_QUERY)?;
    Some(CallName::Words(sql_words(sql)))
}

/// Returns the verb of a line, such as `RCPT`. A word with both cases can be a part of a value.
fn read_word(line: &[u8]) -> Option<String> {
    let word = line.split(u8::is_ascii_whitespace).next()?;
    let is_verb =
        word.iter().all(u8::is_ascii_uppercase) || word.iter().all(u8::is_ascii_lowercase);
    (is_verb && (2..=MAX_WORD).contains(&word.len())).then(|| text(word))
}

/// Returns the verb and the table. It reads nothing after the first quote, which begins a value.
fn sql_words(sql: &[u8]) -> String {
    let sql = text(sql.split(|byte| *byte == b'\'').next().unwrap_or_default());
    let is_separator =
        |character: char| !character.is_ascii_alphanumeric() && !"_.".contains(character);
    let mut words = sql.split(is_separator).filter(|word| !word.is_empty());
    let known = |word: &str| {
        SQL_VERBS
            .into_iter()
            .find(|verb| verb.eq_ignore_ascii_case(word))
    };
    let Some(verb) = words.find_map(known) else {
        return String::from("statement");
    };
    let precedes_table = |word: &str| ["from", "into"].contains(&word.to_lowercase().as_str());
    let has_table = verb == "UPDATE" || words.any(precedes_table);
    match words
        .next()
        .filter(|table| has_table && table.len() <= 2 * MAX_WORD)
    {
        Some(table) => format!("{verb} {table}"),
        None => verb.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn postgres(kind: u8, body: &str) -> Vec<u8> {
        let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
        [&[kind], &length[..], body.as_bytes()].concat()
    }

    #[test]
    fn a_login_is_one_call_and_a_preparation_is_none() {
        let requests = [
            vec![0, 0, 0, 8, 4, 210, 22, 47],
            b"\0\0\0\x12\0\x03\0\0user\0app\0\0".to_vec(),
            postgres(b'p', "SCRAM-SHA-256\0"),
            postgres(b'Q', "begin;\0"),
            [
                postgres(b'P', "s1\0insert into \"bills\" values ($1)\0"),
                postgres(b'H', ""),
            ]
            .concat(),
            [
                postgres(b'B', "\0s1\0order-7"),
                postgres(b'E', "\0"),
                postgres(b'S', ""),
            ]
            .concat(),
            postgres(b'Q', "select 'taken from secret'\0"),
        ];
        let mut reader = CallReader::default();
        let names = requests
            .iter()
            .filter_map(|request| reader.read(request)?.words());
        assert_eq!(
            Vec::from_iter(names),
            ["login", "BEGIN", "INSERT bills", "SELECT"]
        );
    }

    #[rstest::rstest]
    #[case(
        b"POST /v1/orders/007-bcd/pay?key=secret HTTP/1.1\r\n",
        Some("POST /v1/orders/*/pay")
    )]
    #[case(b"PUT /hooks/sEcReT HTTP/1.1\r\n", Some("PUT /hooks/*"))]
    #[case(b"*2\r\n$3\r\nget\r\n$6\r\nsecret\r\n", Some("GET"))]
    #[case(b"*2\r\n$4\r\nAUTH\r\n$6\r\nsecret\r\n", Some("login"))]
    #[case(b"\x1c\0\0\0\x03UPDATE stock SET n = 'secret'", Some("UPDATE stock"))]
    #[case(
        b"9\0\0\0\x01\0\0\0\0\0\0\0\xdd\x07\0\0\0\0\0\0\0$\0\0\0\x02insert\0",
        Some("insert")
    )]
    #[case(b"RCPT TO:<secret@example.test>\r\n", Some("RCPT"))]
    #[case(b"cGFzcw\r\n", None)]
    #[case(b"\x17\x03\x03\0\x20", None)]
    fn names_have_no_values(#[case] request: &[u8], #[case] expected: Option<&str>) {
        let name = CallReader::default().read(request).unwrap();
        assert_eq!(name.words().as_deref(), expected);
    }

    #[test]
    fn damaged_requests_cause_no_panic() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut reader = CallReader::default();
        assert_eq!(
            reader.read(&[0, 0, 0, 8, 4, 210, 22, 47]),
            Some(CallName::Login)
        );
        for _ in 0..5000 {
            let bytes =
                (0..random.usize(..40)).map(|_| *random.choice(b"\0\0\0\x03PQB*$\n ").unwrap());
            let request: Vec<_> = bytes.collect();
            reader.read(&request);
            CallReader::default().read(&request);
        }
    }
}

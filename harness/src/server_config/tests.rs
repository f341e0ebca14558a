//! Tests of the parser. The server is the oracle: with `-t`, it prints a digest of the values that it has read.

use std::fs;
use std::path::Path;
use std::process::Command;

use fastrand::Rng;

use super::parser::parse_file;
use super::value::{Map, Value};
use super::{ServerConfig, quote};
use crate::binary::{DEFAULT_VERSION, ServerRequest, sha256};

const ENVIRONMENT: [(&str, &str); 5] = [
    ("SIZE", "2Gi"),
    ("WORD", "\"a b\""),
    ("LINK", "$SIZE"),
    ("BLOCK", "{ a: 1 }"),
    ("EMPTY", ""),
];
const WORDS: &str = r#"0 7 -12 1k 2KB 3Mi 4GiB 5t -1kb 10s 2m 1m30s 3kx 1.5 -0.25 10.0.0.1:4222 2024-02-03T04:05:06Z
    true OFF yes on' word nats://u:p@host:1 /var/lib/x a#b a\tb "" "a,b;c}" "q\"\\\x41\n" "$SIZE" 'it"s\n' "é" ü
    $2a$11$hash $SIZE $WORD $LINK $BLOCK $EMPTY $a $b $c"#;
const KEYS: [&str; 7] = ["a", "b", "c", "A", "\"d e\"", "'f:g'", "h.i"];
const SEPARATORS: [&str; 6] = [": ", ":", " = ", "=", " ", "\t:\t"];
const ENDS: [&str; 8] = [
    "\n",
    "\r\n",
    ", ",
    ";",
    ",\n",
    " # c }\n",
    " // \"\n",
    "\n\n# c\n",
];

fn pick<'a>(random: &mut Rng, choices: &[&'a str]) -> &'a str {
    choices[random.usize(..choices.len())]
}

fn value(random: &mut Rng, depth: usize) -> String {
    match random.u8(..12) {
        0 | 1 if depth > 0 => format!("{{ {} }}", entries(random, depth - 1, true)),
        2 if depth > 0 => {
            let values: Vec<_> = (0..random.u8(..4))
                .map(|_| value(random, depth - 1))
                .collect();
            format!("[{} ]", values.join(pick(random, &[", ", "\n", ", # c\n"])))
        }
        3 if random.bool() => String::from("(\n two ) \n lines\n)\n"),
        _ => pick(random, &Vec::from_iter(WORDS.split_whitespace())).to_owned(),
    }
}

fn entries(random: &mut Rng, depth: usize, can_include: bool) -> String {
    let includes = [
        "include sub/one.conf",
        "INCLUDE './sub/../two.conf'",
        "include \"/two.conf\"",
    ];
    let entries = (0..random.u8(1..5)).map(|_| {
        let entry = match can_include && random.u8(..8) == 0 {
            true => pick(random, &includes).to_owned() + "\n",
            false => {
                [pick(random, &KEYS), pick(random, &SEPARATORS)].concat() + &value(random, depth)
            }
        };
        match entry.ends_with('\n') {
            true => entry,
            false => entry + pick(random, &ENDS),
        }
    });
    entries.collect()
}

/// Returns a file whose random part is a variable, so that the server accepts any keys. Some have a typing error.
fn document(random: &mut Rng) -> String {
    let mut text: Vec<char> = entries(random, 2, true).chars().collect();
    match (random.u8(..6), random.usize(..text.len())) {
        (0, at) => drop(text.remove(at)),
        (1, at) => text.insert(
            at,
            char::from(*random.choice(b"{}[],;:\"'\\ \n#-.1k").unwrap()),
        ),
        _ => {}
    }
    let text = String::from_iter(text);
    let text = format!("v {{ a: 1, b: x, c: [y]\n{text}\n}}\nserver_name: $v\nserver_name: s\n");
    match random.bool() {
        true => format!("{{\n{text}}}\n"),
        false => text,
    }
}

/// Returns values as the server encodes them for its digest, or `None` if a variable has no value.
fn json(value: &Value) -> Option<String> {
    let text = |text: &str| serde_json::to_string(text).unwrap();
    Some(match value {
        Value::Text(value) => text(value),
        Value::Integer(number) => number.to_string(),
        Value::Boolean(is_on) => is_on.to_string(),
        Value::Verbatim(word) => word
            .parse()
            .map_or(text(word), |number: f64| number.to_string()),
        Value::List(values) => {
            let values: Option<Vec<_>> = values.iter().map(json).collect();
            format!("[{}]", values?.join(","))
        }
        Value::Map(map) => {
            let entries = map.iter();
            let entries =
                entries.map(|(key, entry)| Some(format!("{}:{}", text(key), json(&entry.value)?)));
            format!("{{{}}}", entries.collect::<Option<Vec<_>>>()?.join(","))
        }
        Value::Unknown(_) => return None,
    })
}

fn parse(path: &Path) -> Result<Map, String> {
    let environment = |name: &str| {
        let variable = ENVIRONMENT.iter().find(|(known, _)| *known == name);
        variable.map(|(_, value)| (*value).to_owned())
    };
    parse_file(path, &environment).map_err(|error| error.to_string())
}

fn number(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |text| text.parse().unwrap())
}

/// `CONFIG_SEED` and `CONFIG_CASES` select other cases.
#[test]
fn random_files_have_the_values_that_the_server_reads() {
    let request = ServerRequest {
        version: Some(DEFAULT_VERSION),
        ..ServerRequest::default()
    };
    let server = request.locate().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| fs::write(directory.path().join(name), text).unwrap();
    fs::create_dir(directory.path().join("sub")).unwrap();
    write("sub/one.conf", "a: 5\ninclude ../two.conf\nc: $b");
    write("two.conf", "{ \"b\": \"two\", j: { k: $SIZE } }");
    let path = directory.path().join("main.conf");
    let (first, cases) = (number("CONFIG_SEED", 0), number("CONFIG_CASES", 200));
    let (mut compared, mut rejected) = (0, 0);
    for seed in first..first + cases {
        let text = document(&mut Rng::with_seed(seed));
        write("main.conf", &text);
        let mut command = Command::new(&server.path);
        command
            .arg("-t")
            .arg("-c")
            .arg(&path)
            .env_clear()
            .envs(ENVIRONMENT);
        let theirs = String::from_utf8_lossy(&command.output().unwrap().stderr).into_owned();
        let ours = parse(&path).map(|map| json(&Value::Map(map)));
        let context = format!("seed {seed}\n{text}\nserver: {theirs}\nparser: {ours:?}");
        if theirs.contains("is valid") {
            let ours = ours.ok().flatten().unwrap_or_else(|| panic!("{context}"));
            let digest = sha256(format!("{ours}\n").as_bytes());
            assert!(theirs.contains(&digest), "{context}");
            compared += 1;
        } else if theirs.starts_with("nats-server: Parse error") {
            assert!(ours.is_err(), "{context}");
            rejected += 1;
        }
    }
    assert!(
        compared > cases / 2 && rejected > cases / 50,
        "{compared}, {rejected}"
    );
}

/// Returns the error of a file `main.conf`.
fn error_of(text: impl AsRef<[u8]>) -> String {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("main.conf");
    fs::write(&path, text).unwrap();
    ServerConfig::read(&path).unwrap_err().to_string()
}

#[test]
fn endless_huge_and_empty_files_are_errors() {
    let doubled = (1..60).map(|level| format!("v{level}: [$v{0}, $v{0}]\n", level - 1));
    let deepened = (1..60).map(|level| format!("v{level}: [$v{}]\n", level - 1));
    for (text, expected) in [
        (
            String::from("\ninclude ./main.conf"),
            "main.conf includes itself",
        ),
        (
            String::from("include absent.conf"),
            "main.conf:1: can't include",
        ),
        (String::from("include \"\""), "not a regular file"),
        (format!("a: {}", "[".repeat(100_000)), "more than 32 levels"),
        ("a { ".repeat(100_000), "more than 32 levels"),
        (
            format!("v0: x\n{}", String::from_iter(doubled)),
            "too large",
        ),
        (
            format!("v0: x\n{}", String::from_iter(deepened)),
            "too large",
        ),
        ("#".repeat(17 << 20), "at most 16 MiB"),
        (String::from("# nothing"), "has no settings"),
        (String::from("a\0:\0"), "save it as UTF-8"),
    ] {
        let error = error_of(text);
        assert!(error.contains(expected), "{expected}: {error}");
    }
}

#[test]
fn written_text_is_read_back() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("main.conf");
    let text = "a\"\nlisten: 1\r\\x41 $SIZE é\u{7f}";
    fs::write(&path, format!("\u{feff}key: {}", quote(text))).unwrap();
    let map = parse(&path).unwrap();
    assert_eq!(map.len(), 1);
    assert!(matches!(&map["key"].value, Value::Text(read) if read == text));
}

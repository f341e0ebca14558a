//! Reads a configuration file into values, with its includes and variables.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::ops::Range;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use super::error::{ConfigError, Origin};
use super::scanner::{Scanner, Syntax, Word};
use super::value::{Entry, Map, Value};

type Result<T> = std::result::Result<T, ConfigError>;

/// The size of all files together. Files with the JWTs of many accounts have some megabytes.
const MAX_FILE_BYTES: usize = 16 << 20;
/// The memory of all values. Variables that contain others grow exponentially.
const MAX_VALUE_BYTES: usize = 128 << 20;
/// How deeply blocks, lists, includes and environment variables may be nested.
const MAX_DEPTH: usize = 32;
const MAX_FILES: usize = 1000;

/// Returns the value of an environment variable.
pub(super) type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Reads a file and those that it includes.
pub(super) fn parse_file(path: &Path, environment: Environment<'_>) -> Result<Map> {
    let mut shared = Shared {
        environment,
        files: 0,
        file_bytes: 0,
        value_bytes: 0,
        depth: 0,
        open_files: Vec::new(),
        open_variables: Vec::new(),
    };
    let text = shared.read(path);
    let text = text.map_err(|error| ConfigError::new(format!("{}: {error}", path.display())))?;
    shared.parse(path.into(), &text)
}

/// What the parsers of all files share.
struct Shared<'a> {
    environment: Environment<'a>,
    files: usize,
    file_bytes: usize,
    value_bytes: usize,
    depth: usize,
    open_files: Vec<Arc<Path>>,
    open_variables: Vec<String>,
}

impl Shared<'_> {
    fn read(&mut self, path: &Path) -> io::Result<String> {
        // Opening a pipe would block.
        if !fs::metadata(path)?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        let mut bytes = Vec::new();
        let limit = MAX_FILE_BYTES as u64 + 1;
        self.file_bytes += File::open(path)?.take(limit).read_to_end(&mut bytes)?;
        self.files += 1;
        if self.file_bytes > MAX_FILE_BYTES || self.files > MAX_FILES {
            let limits = format!("{} MiB in {MAX_FILES} files", MAX_FILE_BYTES >> 20);
            let reason = format!("a configuration has at most {limits}; check the path");
            return Err(io::Error::other(reason));
        }
        if bytes.contains(&0) {
            return Err(io::Error::other("it is not UTF-8; save it as UTF-8"));
        }
        // Servers accept other encodings in comments.
        let text = String::from_utf8_lossy(&bytes);
        Ok(text.trim_start_matches('\u{feff}').to_owned())
    }

    fn parse(&mut self, file: Arc<Path>, text: &str) -> Result<Map> {
        self.open_files.push(Arc::clone(&file));
        let mut parser = Parser {
            shared: self,
            file,
            scanner: Scanner::new(text),
            scopes: vec![Map::new()],
            hidden: Vec::new(),
        };
        let parsed = parser.document();
        let map = parser.scopes.swap_remove(0);
        self.open_files.pop();
        parsed.map(|()| map)
    }
}

struct Parser<'a, 'e> {
    shared: &'a mut Shared<'e>,
    file: Arc<Path>,
    scanner: Scanner<'a>,
    /// The file and its open blocks. An included file can't see the variables of the one that includes it.
    scopes: Vec<Map>,
    /// The values and paths that were read, which an outline leaves out.
    hidden: Vec<Range<usize>>,
}

impl Parser<'_, '_> {
    fn origin(&self) -> Origin {
        Origin {
            file: Arc::clone(&self.file),
            line: self.scanner.line,
        }
    }

    fn syntax<T>(&self, result: Syntax<T>) -> Result<T> {
        result.map_err(|expected| ConfigError {
            outline: Some(self.outline()),
            ..self.origin().error(expected)
        })
    }

    /// Returns the text up to the next character, with empty values, and with `z` and `0` for all letters and digits.
    fn outline(&self) -> String {
        let text = self.scanner.text();
        let end = self.scanner.at + self.scanner.peek().map_or(0, char::len_utf8);
        let mask = |letter: char| match letter {
            '0'..='9' => '0',
            _ if letter.is_alphanumeric() || letter == '$' => 'z',
            _ => letter,
        };
        let (mut outline, mut copied) = (String::new(), 0);
        for range in &self.hidden {
            outline.extend(text[copied..range.start].chars().map(mask));
            let lines = text[range.clone()].matches('\n');
            outline.extend([" \""].into_iter().chain(lines).chain(["\""]));
            copied = range.end;
        }
        outline.extend(text[copied..end].chars().map(mask));
        outline
    }

    /// Reads the entries of a file. Braces around them, as in JSON, have no meaning.
    fn document(&mut self) -> Result<()> {
        let mut is_in_braces = false;
        loop {
            self.scanner.skip_space_and_comments();
            if self.scanner.peek().is_none() {
                return Ok(());
            }
            if self.scanner.accept(if is_in_braces { "}" } else { "{" }) {
                is_in_braces = !is_in_braces;
                continue;
            }
            self.entry(false)?;
            self.scanner.skip_blanks();
            self.scanner.skip_comment();
            if self.scanner.accept("}") {
                is_in_braces = false;
            } else if !self.scanner.accept("\r\n;,") && self.scanner.peek().is_some() {
                return self.syntax(Err("expected the end of the line after a value"));
            }
        }
    }

    fn entry(&mut self, is_in_block: bool) -> Result<()> {
        let origin = self.origin();
        let key = self.scanner.key();
        let Some(key) = self.syntax(key)? else {
            return self.include();
        };
        self.scanner.skip_space();
        if self.scanner.peek().is_none() {
            return match key {
                // Servers accept one brace too many at the end.
                "}" if !is_in_block => Ok(()),
                _ => self.syntax(Err("expected a value")),
            };
        }
        self.scanner.accept(":=");
        if is_in_block {
            self.scanner.skip_space();
            if matches!(self.scanner.peek(), Some(',' | '}')) {
                return self.syntax(Err("expected a value"));
            }
        }
        let entry = Entry {
            value: self.value()?,
            origin,
            is_variable: false,
        };
        self.extend([(key.to_owned(), entry)]);
        Ok(())
    }

    /// Adds entries to the innermost block. They replace earlier ones with the same key, also whole blocks.
    fn extend(&mut self, entries: impl IntoIterator<Item = (String, Entry)>) {
        if let Some(scope) = self.scopes.last_mut() {
            scope.extend(entries);
        }
    }

    fn value(&mut self) -> Result<Value> {
        self.scanner.skip_blanks();
        self.count(&Value::Integer(0))?;
        if self.scanner.accept("{") {
            return self.nested(Self::block);
        }
        if self.scanner.accept("[") {
            return self.nested(Self::list);
        }
        let start = self.scanner.at;
        let word = self.scanner.word();
        let word = self.syntax(word)?;
        self.hidden.push(start..self.scanner.at);
        match word {
            Word::Value(value) => Ok(value),
            Word::Variable(name) => {
                let value = self.nested(|parser| Ok(parser.variable(&name)))?;
                self.count(&value)?;
                Ok(value)
            }
        }
    }

    /// Counts a value towards the limits.
    fn count(&mut self, value: &Value) -> Result<()> {
        let (bytes, depth) = value.measure();
        self.shared.value_bytes += bytes;
        if self.shared.value_bytes > MAX_VALUE_BYTES || depth > MAX_DEPTH {
            let reason = "the values are too large; check for variables that contain many others";
            return Err(self.origin().error(reason));
        }
        Ok(())
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.shared.depth == MAX_DEPTH {
            let reason = format!("more than {MAX_DEPTH} levels of blocks, lists and includes");
            return Err(self.origin().error(reason));
        }
        self.shared.depth += 1;
        let result = read(self);
        self.shared.depth -= 1;
        result
    }

    fn block(&mut self) -> Result<Value> {
        self.scopes.push(Map::new());
        loop {
            self.scanner.skip_space_and_comments();
            if self.scanner.accept("}") {
                return Ok(Value::Map(self.scopes.pop().unwrap_or_default()));
            }
            if matches!(self.scanner.peek(), Some(']') | None) {
                return self.syntax(Err("expected a key or `}`"));
            }
            self.entry(true)?;
            self.end_item("\r\n,;", '}')?;
        }
    }

    fn list(&mut self) -> Result<Value> {
        let mut values = Vec::new();
        loop {
            self.scanner.skip_space_and_comments();
            if self.scanner.accept("]") {
                return Ok(Value::List(values));
            }
            if matches!(self.scanner.peek(), Some(',' | '/') | None) {
                return self.syntax(Err("expected a value or `]`; a path needs quotes"));
            }
            values.push(self.value()?);
            self.end_item("\r\n,", ']')?;
        }
    }

    /// Reads the separator after an item of a block or list, unless that ends.
    fn end_item(&mut self, separators: &str, end: char) -> Result<()> {
        self.scanner.skip_blanks();
        self.scanner.skip_comment();
        if self.scanner.accept(separators) || self.scanner.peek() == Some(end) {
            return Ok(());
        }
        self.syntax(Err("expected `,` or a closing bracket after a value"))
    }

    /// Returns the value of an earlier entry, or else of an environment variable.
    fn variable(&mut self, name: &str) -> Value {
        let mut scopes = self.scopes.iter_mut().rev();
        if let Some(entry) = scopes.find_map(|scope| scope.get_mut(name)) {
            entry.is_variable = true;
            return entry.value.clone();
        }
        let unknown = |reason| Value::Unknown(format!("the variable `${name}` {reason}"));
        if self.shared.open_variables.iter().any(|open| open == name) {
            return unknown("refers to itself");
        }
        let Some(text) = (self.shared.environment)(name) else {
            return unknown("is not set; set it in the environment");
        };
        self.shared.open_variables.push(name.to_owned());
        let (file, text) = (Arc::clone(&self.file), format!("value={text}"));
        let parsed = self.shared.parse(file, &text);
        self.shared.open_variables.pop();
        match parsed.ok().and_then(|mut map| map.remove("value")) {
            Some(entry) => entry.value,
            None => unknown("has no valid value; a text may need quotes"),
        }
    }

    fn include(&mut self) -> Result<()> {
        let (origin, start) = (self.origin(), self.scanner.at);
        let name = self.scanner.path();
        let path = beside(&self.file, self.syntax(name)?);
        self.hidden.push(start..self.scanner.at);
        if self.shared.open_files.iter().any(|open| **open == path) {
            return Err(origin.error(format!("{} includes itself", path.display())));
        }
        let text = self.shared.read(&path).map_err(|error| {
            let advice = match error.kind() == io::ErrorKind::NotFound {
                true => "; if it has only logins, an empty file is enough",
                false => "",
            };
            origin.error(format!("can't include {}: {error}{advice}", path.display()))
        })?;
        let entries = self.nested(|parser| parser.shared.parse(path.into(), &text))?;
        self.extend(entries);
        Ok(())
    }
}

/// Returns the path of an included file. Servers start in the directory of the file even if the path is absolute, and
/// resolve `..` without following links.
fn beside(file: &Path, name: &str) -> PathBuf {
    let mut path = file.parent().unwrap_or(file).to_owned();
    for component in Path::new(name).components() {
        match component {
            Component::ParentDir if path.file_name().is_some() => drop(path.pop()),
            Component::ParentDir | Component::Normal(_) => path.push(component),
            Component::Prefix(_) | Component::RootDir | Component::CurDir => {}
        }
    }
    path
}

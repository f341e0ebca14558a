//! Reads the words of a configuration file: keys, strings, numbers and comments.
//!
//! The format has no specification. Where it is surprising, this follows the server, and a test compares both.

use super::value::Value;

/// What was expected. It never quotes the file, which has secrets.
pub(super) type Syntax<T> = Result<T, &'static str>;

/// A value that contains no others.
pub(super) enum Word {
    Value(Value),
    Variable(String),
}

/// The start of a password hash, which is no variable although it starts with `$`.
const BCRYPT: &str = "$2a$";
/// The suffixes of numbers, by their power of 1000 or 1024.
const UNITS: &str = "kmgtpe";
/// A time, with `0` for each digit.
const TIME: &str = "0000-00-00T00:00:00Z";

pub(super) struct Scanner<'a> {
    text: &'a str,
    /// The number of bytes that were read.
    pub(super) at: usize,
    pub(super) line: usize,
}

fn is_blank(letter: char) -> bool {
    matches!(letter, ' ' | '\t')
}

fn is_line_end(letter: char) -> bool {
    matches!(letter, '\n' | '\r')
}

fn ends_number(letter: char) -> bool {
    is_blank(letter) || is_line_end(letter) || matches!(letter, ';' | ',' | '}')
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self {
            text,
            at: 0,
            line: 1,
        }
    }

    pub(super) fn text(&self) -> &'a str {
        self.text
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    pub(super) fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let taken = &self.rest()[..bytes];
        self.at += bytes;
        self.line += taken.matches('\n').count();
        taken
    }

    fn take_while(&mut self, is_taken: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        self.take(rest.find(|letter| !is_taken(letter)).unwrap_or(rest.len()))
    }

    /// Reads the next character if it is one of these.
    pub(super) fn accept(&mut self, letters: &str) -> bool {
        let next = self.peek().filter(|next| letters.contains(*next));
        next.is_some_and(|next| !self.take(next.len_utf8()).is_empty())
    }

    pub(super) fn skip_blanks(&mut self) {
        self.take_while(is_blank);
    }

    pub(super) fn skip_space(&mut self) {
        self.take_while(char::is_whitespace);
    }

    pub(super) fn skip_comment(&mut self) -> bool {
        let is_comment = self.rest().starts_with('#') || self.rest().starts_with("//");
        if is_comment {
            self.take_while(|letter| !is_line_end(letter));
        }
        is_comment
    }

    pub(super) fn skip_space_and_comments(&mut self) {
        self.skip_space();
        while self.skip_comment() {
            self.skip_space();
        }
    }

    /// Reads a key. Returns `None` for the keyword `include`.
    pub(super) fn key(&mut self) -> Syntax<Option<&'a str>> {
        if let Some(key) = self.in_quotes("\"'")? {
            return Ok(Some(key));
        }
        let key = self.take_while(|letter| !letter.is_whitespace() && !":=".contains(letter));
        if key.is_empty() {
            return Err("expected a key");
        }
        let is_include =
            key.eq_ignore_ascii_case("include") && self.peek().is_some_and(char::is_whitespace);
        Ok((!is_include).then_some(key))
    }

    /// Reads the path after `include`.
    pub(super) fn path(&mut self) -> Syntax<&'a str> {
        self.skip_blanks();
        if let Some(path) = self.in_quotes("\"'")? {
            return Ok(path);
        }
        let is_other = |letter: char| letter.is_ascii_digit() || "[{(-\\\r\n".contains(letter);
        if self.peek().is_none_or(is_other) {
            return Err("expected a path in quotes after `include`");
        }
        let path = self.take_while(|letter| !" \t\r\n;}'".contains(letter));
        self.accept("'");
        Ok(path)
    }

    /// Reads a text without escapes, if one of these quotes follows.
    fn in_quotes(&mut self, quotes: &str) -> Syntax<Option<&'a str>> {
        let Some(quote) = self.peek().filter(|next| quotes.contains(*next)) else {
            return Ok(None);
        };
        self.take(1);
        let length = self.rest().find(quote).ok_or("the quote is not closed")?;
        Ok(Some(&self.take(length + 1)[..length]))
    }

    pub(super) fn word(&mut self) -> Syntax<Word> {
        if let Some(text) = self.in_quotes("'")? {
            return Ok(Word::Value(Value::Text(text.to_owned())));
        }
        let value = match self.peek() {
            Some('"') => self.quoted_text()?,
            Some('(') => self.text_block()?,
            Some('-' | '0'..='9') => self.number()?,
            Some('.') => return Err("a value that starts with `.` needs quotes"),
            Some('\n' | '\r') => return Err("expected a value"),
            Some(_) | None => return self.bare_word(),
        };
        Ok(Word::Value(value))
    }

    fn quoted_text(&mut self) -> Syntax<Value> {
        self.take(1);
        let start = (self.at, self.line);
        let text = self.escaped_until(|letter| letter == '"')?;
        if self.accept("\"") {
            return Ok(Value::Text(text));
        }
        (self.at, self.line) = start;
        Err("the quote is not closed")
    }

    /// Reads the lines between `(` and a line that has only `)`.
    fn text_block(&mut self) -> Syntax<Value> {
        self.take(1);
        let rest = self.rest();
        let last = || rest.strip_suffix("\n)").map(str::len);
        let length = rest.find("\n)\n").or_else(last);
        let length = length.ok_or("expected a line with only `)`")? + 1;
        Ok(Value::Text(self.take(length + 1)[..length].to_owned()))
    }

    fn bare_word(&mut self) -> Syntax<Word> {
        let start = self.at;
        let text = self.bare_text(start)?;
        let is_literal = self.text[start..self.at] != text;
        let value = match text.to_ascii_lowercase().as_str() {
            _ if is_literal || text.starts_with(BCRYPT) => Value::Text(text),
            "true" | "yes" | "on" => Value::Boolean(true),
            "false" | "no" | "off" => Value::Boolean(false),
            _ => match text.strip_prefix('$') {
                Some(name) => return Ok(Word::Variable(name.to_owned())),
                None => Value::Text(text),
            },
        };
        Ok(Word::Value(value))
    }

    /// Reads the rest of a text without quotes that began at `start`.
    fn bare_text(&mut self, start: usize) -> Syntax<String> {
        let before = &self.text[start..self.at];
        let rest = self.escaped_until(|letter| ends_number(letter) || "]'".contains(letter))?;
        self.accept("'");
        Ok(format!("{before}{rest}"))
    }

    fn escaped_until(&mut self, is_end: impl Fn(char) -> bool) -> Syntax<String> {
        let mut bytes = Vec::new();
        loop {
            let plain = self.take_while(|letter| letter != '\\' && !is_end(letter));
            bytes.extend(plain.as_bytes());
            if !self.accept("\\") {
                return Ok(String::from_utf8_lossy(&bytes).into_owned());
            }
            let (byte, length) = match self.rest().as_bytes() {
                [b't', ..] => (b'\t', 1),
                [b'n', ..] => (b'\n', 1),
                [b'r', ..] => (b'\r', 1),
                [byte @ (b'"' | b'\\'), ..] => (*byte, 1),
                [b'x', high, low, ..] if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {
                    let byte = u8::from_str_radix(&self.rest()[1..3], 16);
                    (byte.unwrap_or_default(), 3)
                }
                _ => return Err("invalid escape; write a backslash twice"),
            };
            bytes.push(byte);
            self.take(length);
        }
    }

    fn digits(&mut self) -> Syntax<()> {
        match self.take_while(|letter| letter.is_ascii_digit()) {
            "" => Err("expected a digit, or quotes around the value"),
            _ => Ok(()),
        }
    }

    /// Reads what starts like a number: also a size, a time, an IP address, or a text such as `10s`.
    fn number(&mut self) -> Syntax<Value> {
        let start = self.at;
        let is_negative = self.accept("-");
        self.digits()?;
        let digits = &self.text[start..self.at];
        let power = self.peek().map(|letter| letter.to_ascii_lowercase());
        let power = power.and_then(|letter| UNITS.find(letter));
        let factor = match (self.peek(), power) {
            (Some('.'), _) => return self.fraction(start),
            (Some('-'), _) if !is_negative => return self.time(start),
            (_, Some(power)) => {
                self.take(1);
                let suffix = self.take_while(|letter| "bBiI".contains(letter));
                let base: i64 = match &*suffix.to_ascii_lowercase() {
                    _ if !self.peek().is_none_or(ends_number) => {
                        return self.bare_text(start).map(Value::Text);
                    }
                    "" => 1000,
                    "b" | "i" | "ib" => 1024,
                    _ => return Err("unknown unit"),
                };
                (0..=power).map(|_| base).product()
            }
            (Some(next), None) if !is_negative && !ends_number(next) => {
                self.take(next.len_utf8());
                return self.bare_text(start).map(Value::Text);
            }
            (Some(_) | None, None) => 1,
        };
        let number: i64 = digits.parse().map_err(|_| "the number is too large")?;
        Ok(Value::Integer(number.wrapping_mul(factor)))
    }

    fn fraction(&mut self, start: usize) -> Syntax<Value> {
        self.take(1);
        self.digits()?;
        if self.peek() != Some('.') {
            return Ok(Value::Verbatim(self.text[start..self.at].to_owned()));
        }
        self.take_while(|letter| letter.is_ascii_digit() || ".:-".contains(letter));
        Ok(Value::Text(self.text[start..self.at].to_owned()))
    }

    fn time(&mut self, start: usize) -> Syntax<Value> {
        let time = self.text.get(start..start + TIME.len()).unwrap_or_default();
        if time.replace(|letter: char| letter.is_ascii_digit(), "0") != TIME {
            return Err("a value with digits before `-` needs quotes");
        }
        self.at = start + TIME.len();
        Ok(Value::Verbatim(time.to_owned()))
    }
}

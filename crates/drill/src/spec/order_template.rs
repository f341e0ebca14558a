//! The subject and the payload of the orders that a drill sends, with a placeholder for their IDs.

/// The characters of the part of an ID that is new in each drill. Without vowels, they form no words.
const ALPHABET: &[u8] = b"bcdfghjkmnpqrstvwxz";

#[derive(Debug, Clone)]
pub struct OrderTemplate {
    subject: String,
    payload: String,
    form: IdForm,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IdForm {
    Text,
    Uuid,
    Number,
}

/// A message of a template.
pub(crate) struct Order {
    pub(crate) id: String,
    pub(crate) subject: String,
    pub(crate) payload: String,
}

#[derive(Debug, thiserror::Error)]
pub enum TemplateError {
    #[error(
        "the subject needs words between dots, without spaces or wildcards, such as orders.new"
    )]
    Subject,
    #[error(
        "the payload or the subject needs a place for the ID of each order: {{id}}, {{uuid}} or {{number}}"
    )]
    NoPlaceholder,
    #[error("an order has one ID: use only one of {{id}}, {{uuid}} and {{number}}")]
    SeveralPlaceholders,
}

impl IdForm {
    const ALL: [Self; 3] = [Self::Text, Self::Uuid, Self::Number];

    fn placeholder(self) -> &'static str {
        match self {
            Self::Text => "{id}",
            Self::Uuid => "{uuid}",
            Self::Number => "{number}",
        }
    }

    /// A seed must not repeat IDs, because the work of earlier runs is still in the database.
    fn draw(self, number: u64) -> String {
        let mut random = fastrand::Rng::new();
        match self {
            Self::Text => {
                let letters = (0..6).map(|_| char::from(ALPHABET[random.usize(..ALPHABET.len())]));
                format!("{number:03}-{}", String::from_iter(letters))
            }
            Self::Uuid => format!(
                "{:08x}-{:04x}-4{:03x}-a{:03x}-{:011x}f",
                random.u32(..),
                random.u16(..),
                random.u16(..1 << 12),
                random.u16(..1 << 12),
                random.u64(..1 << 44)
            ),
            // JavaScript has exact integers of up to 15 digits.
            Self::Number => random.u64(10_u64.pow(14)..10_u64.pow(15)).to_string(),
        }
    }
}

impl OrderTemplate {
    /// # Errors
    /// If the subject is invalid, or the placeholders are.
    pub fn new(subject: &str, payload: &str) -> Result<Self, TemplateError> {
        let is_word = |word: &str| {
            !["", "*", ">"].contains(&word)
                && !word
                    .contains(|character: char| character.is_whitespace() || character.is_control())
        };
        if !subject.split('.').all(is_word) {
            return Err(TemplateError::Subject);
        }
        let is_used = |form: &IdForm| {
            subject.contains(form.placeholder()) || payload.contains(form.placeholder())
        };
        match Vec::from_iter(IdForm::ALL.into_iter().filter(is_used))[..] {
            [] => Err(TemplateError::NoPlaceholder),
            [form] => Ok(Self {
                subject: subject.to_owned(),
                payload: payload.to_owned(),
                form,
            }),
            _ => Err(TemplateError::SeveralPlaceholders),
        }
    }

    pub fn subject(&self) -> &str {
        &self.subject
    }

    pub fn payload(&self) -> &str {
        &self.payload
    }

    pub(crate) fn order(&self, number: u64) -> Order {
        let id = self.form.draw(number);
        Order {
            subject: self.subject.replace(self.form.placeholder(), &id),
            payload: self.payload.replace(self.form.placeholder(), &id),
            id,
        }
    }
}

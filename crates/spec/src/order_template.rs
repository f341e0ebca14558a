//! The subject and the payload of the orders that a drill sends, with a placeholder for their IDs.

/// The characters of the part of an ID that is new in each drill. Without vowels, they form no words.
const ALPHABET: &[u8] = b"bcdfghjkmnpqrstvwxz";

#[derive(Debug, Clone)]
pub struct OrderTemplate {
    subject: String,
    payload: String,
    /// The first placeholder in the payload, or else in the subject. Other kinds of placeholders get values that are not followed.
    form: IdForm,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum IdForm {
    Text,
    Uuid,
    Number,
}

/// A message of a template.
pub struct Order {
    pub id: String,
    pub subject: String,
    pub payload: String,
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
    /// If the subject is invalid, or there is no placeholder.
    pub fn new(subject: &str, payload: &str) -> Result<Self, TemplateError> {
        let is_word = |word: &str| {
            !["", "*", ">"].contains(&word)
                && !word
                    .contains(|character: char| character.is_whitespace() || character.is_control())
        };
        if !subject.split('.').all(is_word) {
            return Err(TemplateError::Subject);
        }
        let texts = format!("{payload} {subject}");
        let places = IdForm::ALL.map(|form| Some((texts.find(form.placeholder())?, form)));
        let first = places.into_iter().flatten().min_by_key(|(place, _)| *place);
        let (_, form) = first.ok_or(TemplateError::NoPlaceholder)?;
        Ok(Self {
            subject: subject.to_owned(),
            payload: payload.to_owned(),
            form,
        })
    }

    pub fn subject(&self) -> &str {
        &self.subject
    }

    pub fn payload(&self) -> &str {
        &self.payload
    }

    pub fn order(&self, number: u64) -> Order {
        let mut order = Order {
            id: String::new(),
            subject: self.subject.clone(),
            payload: self.payload.clone(),
        };
        for form in IdForm::ALL {
            let value = form.draw(number);
            order.subject = order.subject.replace(form.placeholder(), &value);
            order.payload = order.payload.replace(form.placeholder(), &value);
            if form == self.form {
                order.id = value;
            }
        }
        order
    }
}

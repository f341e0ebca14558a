//! The numbers and texts of packed events.

use integer_encoding::VarInt;

/// Appends a number in groups of seven bits (LEB128). A signed number has its sign in the lowest bit (zigzag).
pub(super) fn put_number(out: &mut Vec<u8>, number: impl VarInt) {
    let mut bytes = [0; 10];
    let length = number.encode_var(&mut bytes);
    out.extend_from_slice(&bytes[..length]);
}

/// Appends the difference to the previous value.
pub(super) fn put_difference(out: &mut Vec<u8>, previous: &mut u64, value: u64) {
    put_number(out, value.wrapping_sub(*previous).cast_signed());
    *previous = value;
}

pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    put_number(out, text.len() as u64);
    out.extend(text.as_bytes());
}

/// The bytes that are left to read.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    pub(super) fn number(&mut self) -> Option<u64> {
        self.varint()
    }

    pub(super) fn difference(&mut self, previous: &mut u64) -> Option<u64> {
        *previous = previous.wrapping_add_signed(self.varint()?);
        Some(*previous)
    }

    fn varint<T: VarInt>(&mut self) -> Option<T> {
        let (number, length) = T::decode_var(self.0)?;
        self.0 = &self.0[length..];
        Some(number)
    }

    pub(super) fn text(&mut self) -> Option<&'a str> {
        /// Every later event of a series gets a copy of its names.
        const MAX_BYTES: usize = 64 << 10;
        let length = usize::try_from(self.number()?)
            .ok()
            .filter(|bytes| *bytes <= MAX_BYTES)?;
        str::from_utf8(self.0.split_off(..length)?).ok()
    }

    pub(super) fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_the_bytes_of_stored_histories() {
        let mut out = Vec::new();
        put_number(&mut out, 300_u64);
        put_difference(&mut out, &mut 5, 3);
        let mut previous = u64::MAX;
        put_difference(&mut out, &mut previous, 1);
        assert_eq!(out, [0xac, 0x02, 3, 4]);

        let mut input = Input(&out);
        assert_eq!(input.number(), Some(300));
        assert_eq!(input.difference(&mut 5), Some(3));
        previous = u64::MAX;
        assert_eq!(input.difference(&mut previous), Some(1));
    }

    #[test]
    fn truncated_and_overlong_numbers_are_rejected() {
        for bytes in [&[][..], &[0x80], &[0xff; 11]] {
            assert_eq!(Input(bytes).number(), None);
        }
    }
}

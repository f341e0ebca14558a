//! The numbers and texts of packed events.

/// Appends a number in groups of seven bits, the lowest first (LEB128).
pub(super) fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

/// Appends the difference to the previous value, with its sign in the lowest bit (zigzag).
pub(super) fn put_difference(out: &mut Vec<u8>, previous: &mut u64, value: u64) {
    let difference = value
        .wrapping_sub(std::mem::replace(previous, value))
        .cast_signed();
    put_number(
        out,
        ((difference << 1) ^ (difference >> 63)).cast_unsigned(),
    );
}

pub(super) fn put_text(out: &mut Vec<u8>, text: &str) {
    put_number(out, text.len() as u64);
    out.extend(text.as_bytes());
}

/// The bytes that are left to read.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    pub(super) fn number(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let [byte] = self.array()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    pub(super) fn difference(&mut self, previous: &mut u64) -> Option<u64> {
        let zigzag = self.number()?;
        *previous = previous.wrapping_add((zigzag >> 1) ^ (zigzag & 1).wrapping_neg());
        Some(*previous)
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

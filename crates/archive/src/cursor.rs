//! Reads and writes the integers of the servers' file formats.

/// A position in a slice. All reads return `None` if the slice ends too early.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cursor<'a> {
    rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes }
    }

    pub(super) fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        let (bytes, rest) = self.rest.split_at_checked(count)?;
        self.rest = rest;
        Some(bytes)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.bytes(N)?.try_into().ok()
    }

    pub(super) fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_le_bytes)
    }

    pub(super) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(super) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    pub(super) fn i64(&mut self) -> Option<i64> {
        self.array().map(i64::from_le_bytes)
    }

    /// Reads an unsigned varint, like Go's `binary.Uvarint`. Returns `None` also if it has more than 64 bits.
    pub(super) fn uvarint(&mut self) -> Option<u64> {
        let mut value = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let [byte] = self.array()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                break;
            }
            value |= bits << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    }

    /// Reads a signed varint in zigzag encoding, like Go's `binary.Varint`.
    pub(super) fn varint(&mut self) -> Option<i64> {
        let raw = self.uvarint()?;
        let magnitude = (raw >> 1).cast_signed();
        Some(if raw & 1 == 0 { magnitude } else { !magnitude })
    }

    /// Whether the slice was read to its end.
    pub(super) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the remaining bytes.
    pub(super) fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

/// Appends an unsigned integer (`binary.PutUvarint`).
pub(super) fn put_uvarint(into: &mut Vec<u8>, mut value: u64) {
    while value > 0x7f {
        into.push(u8::try_from(value & 0x7f).unwrap_or_default() | 0x80);
        value >>= 7;
    }
    into.push(u8::try_from(value).unwrap_or_default());
}

/// Appends a signed integer in zigzag encoding (`binary.PutVarint`).
pub(super) fn put_varint(into: &mut Vec<u8>, value: i64) {
    put_uvarint(into, ((value << 1) ^ (value >> 63)).cast_unsigned());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_varints_like_go() {
        let read = |bytes: &[u8]| Cursor::new(bytes).uvarint();
        assert_eq!(read(&[0]), Some(0));
        assert_eq!(read(&[0xac, 0x02]), Some(300));
        assert_eq!(read(&[0xff; 9]), None);
        let max = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
        assert_eq!(read(&max), Some(u64::MAX));
        assert_eq!(read(&[0xff; 10]), None);
        assert_eq!(Cursor::new(&[1]).varint(), Some(-1));
        assert_eq!(Cursor::new(&[2]).varint(), Some(1));
        assert_eq!(Cursor::new(&max).varint(), Some(i64::MIN));
    }

    #[test]
    fn written_integers_are_read_back() {
        for value in [0, 1, -1, 63, -64, 64, i64::MAX, i64::MIN, 1_700_000_000_000] {
            let mut bytes = Vec::new();
            put_varint(&mut bytes, value);
            put_uvarint(&mut bytes, value.cast_unsigned());
            let mut cursor = Cursor::new(&bytes);
            assert_eq!(cursor.varint(), Some(value));
            assert_eq!(cursor.uvarint(), Some(value.cast_unsigned()));
            assert!(cursor.is_empty());
        }
    }
}

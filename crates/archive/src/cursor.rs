//! Reads and writes the integers of the servers' file formats.

use integer_encoding::{VarInt, VarIntWriter as _};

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
        self.variable()
    }

    /// Reads a signed varint in zigzag encoding, like Go's `binary.Varint`.
    pub(super) fn varint(&mut self) -> Option<i64> {
        self.variable()
    }

    fn variable<T: VarInt>(&mut self) -> Option<T> {
        let (value, length) = T::decode_var(self.rest)?;
        self.bytes(length)?;
        Some(value)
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
pub(super) fn put_uvarint(into: &mut Vec<u8>, value: u64) {
    // Writing to a vector can't fail.
    let _length = into.write_varint(value);
}

/// Appends a signed integer in zigzag encoding (`binary.PutVarint`).
pub(super) fn put_varint(into: &mut Vec<u8>, value: i64) {
    let _length = into.write_varint(value);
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

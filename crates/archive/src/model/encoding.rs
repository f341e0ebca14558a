//! Decodes text files as editors and shells save them.

/// Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes for `>`. Removes the mark.
///
/// # Errors
/// The reason, without any of the content, if the file has another encoding.
pub fn decode_text(content: &[u8]) -> Result<String, &'static str> {
    let utf16 = |content: &[u8], decode: fn([u8; 2]) -> u16| {
        let (pairs, rest) = content.as_chunks();
        let units: Vec<u16> = pairs.iter().copied().map(decode).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    let text = match content {
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xEF, 0xBB, 0xBF, rest @ ..] | rest => str::from_utf8(rest).ok().map(str::to_owned),
    };
    text.ok_or("unknown text encoding; save the file as UTF-8")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_the_encoding_that_the_mark_names() {
        for content in [
            &b"a\xC3\xB6"[..],
            b"\xEF\xBB\xBFa\xC3\xB6",
            b"\xFF\xFEa\0\xF6\0",
            b"\xFE\xFF\0a\0\xF6",
        ] {
            assert_eq!(decode_text(content).as_deref(), Ok("aö"));
        }
        assert!(decode_text(b"a\xF6").is_err());
        assert!(decode_text(b"\xFF\xFEa").is_err());
    }
}

//! Decodes text files as editors and shells save them.

/// Decodes UTF-8, or UTF-16 with a byte order mark, which Windows PowerShell writes for `>`. Removes the mark.
///
/// # Errors
/// The reason, without any of the content, if the file has another encoding.
pub fn decode_text(content: &[u8]) -> Result<String, &'static str> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(content);
    if is_malformed {
        return Err("unknown text encoding; save the file as UTF-8");
    }
    Ok(text.into_owned())
}

/// Decodes a PEM file. Its blocks are ASCII, and the comments around them can have any encoding.
pub fn decode_pem(content: &[u8]) -> String {
    encoding_rs::UTF_8.decode(content).0.into_owned()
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

    #[test]
    fn a_comment_in_latin_1_does_not_hide_a_certificate() {
        assert!(decode_pem(b"# Z\xFCrich\n-----BEGIN").ends_with("\n-----BEGIN"));
    }
}

//! Text as editors save it, also those of Windows.

/// The byte order mark.
pub const MARK: char = '\u{feff}';

/// The error for a file in another encoding.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: the text has another encoding; save the file as UTF-8")]
pub struct OtherEncoding {
    line: usize,
}

/// Returns the text of a file without its byte order mark.
///
/// # Errors
/// If the file is neither UTF-8 nor UTF-16 with such a mark.
pub fn decode(bytes: &[u8]) -> Result<String, OtherEncoding> {
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    match text.split_once(char::REPLACEMENT_CHARACTER) {
        Some((valid, _)) if is_malformed => Err(OtherEncoding { line: valid.split('\n').count() }),
        _ => Ok(text.into_owned()),
    }
}

/// Returns a text without the byte order mark that another program has copied from a file.
pub fn unmarked(text: &str) -> &str {
    text.trim_start_matches(MARK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_malformed_bytes_are_rejected() {
        assert_eq!(decode("\u{feff}a\u{fffd}".as_bytes()).unwrap(), "a\u{fffd}");
        assert_eq!(decode(b"a\n\xe9").unwrap_err().line, 2);
        assert_eq!(decode(b"\xff\xfea\0\n\0b").unwrap_err().line, 2);
    }
}

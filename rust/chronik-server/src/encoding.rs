//! Decodes configuration files: as their byte order mark declares, and otherwise as UTF-8.

/// Returns the text of a file, in which comments that begin with `#` or `!` may have any bytes.
///
/// # Errors
/// Another line is not valid text. A value in a guessed encoding could be another password or path than intended.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let (text, ..) = encoding_rs::UTF_8.decode(bytes);
    let is_invalid = |line: &str| {
        line.contains('\0')
            || (line.contains(char::REPLACEMENT_CHARACTER) && !line.trim_start().starts_with(['#', '!']))
    };
    match text.lines().position(is_invalid) {
        Some(index) => Err(format!("line {} is not UTF-8; save the file as UTF-8", index + 1)),
        None => Ok(text.into_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "node_id = 1\r\nrack = \"Zürich\"\r\n";

    fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn a_byte_order_mark_selects_the_encoding() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in
            [TEXT.into(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes), marked.into()]
        {
            assert_eq!(decode(&bytes).unwrap(), TEXT);
        }
    }

    #[test]
    fn other_encodings_are_rejected_except_in_comments() {
        let latin: Vec<u8> = TEXT.chars().map(|character| character as u8).collect();
        assert_eq!(decode(&latin).unwrap_err(), "line 2 is not UTF-8; save the file as UTF-8");
        assert!(decode(&utf16(TEXT, u16::to_le_bytes)).is_err());
        assert!(decode(b" # Z\xFCrich\na=1").unwrap().ends_with("\na=1"));
    }
}

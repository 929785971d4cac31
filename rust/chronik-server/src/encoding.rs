//! Detects the text encoding of a configuration file and decodes it.

/// Decodes a file in UTF-8, or in UTF-16, which some Windows editors write.
///
/// Without a byte order mark, the encoding is detected from the first character, which in a TOML file is
/// always ASCII.
pub(crate) fn decode_config_file(bytes: Vec<u8>) -> Result<String, String> {
    let decode_utf16 = |unit: fn([u8; 2]) -> u16| {
        let units: Vec<u16> = bytes.as_chunks().0.iter().map(|pair| unit(*pair)).collect();
        String::from_utf16(&units).map_err(|_| "the file is not valid UTF-16; save it as UTF-8".to_owned())
    };
    let text = match bytes.as_slice() {
        [0xFF, 0xFE, 0, 0, ..] | [_, 0, 0, 0, ..] | [0, 0, ..] => {
            Err("UTF-32 is not supported; save the file as UTF-8".to_owned())
        }
        [0xFF, 0xFE, ..] | [_, 0, ..] => decode_utf16(u16::from_le_bytes),
        [0xFE, 0xFF, ..] | [0, _, ..] => decode_utf16(u16::from_be_bytes),
        _ => String::from_utf8(bytes).map_err(|error| {
            let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
            format!("line {line} is not UTF-8; save the file as UTF-8")
        }),
    }?;
    Ok(text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text))
}

/// Like [`decode_config_file`], but falls back to ISO 8859-1, which is the encoding of Java's properties files.
pub(crate) fn decode_properties_file(bytes: Vec<u8>) -> Result<String, String> {
    let latin = bytes
        .strip_prefix(b"\xEF\xBB\xBF")
        .unwrap_or(&bytes)
        .iter()
        .copied()
        .map(char::from)
        .collect::<String>();
    decode_config_file(bytes).or_else(|error| if latin.contains('\0') { Err(error) } else { Ok(latin) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_may_be_in_latin_1_even_after_a_byte_order_mark() {
        for bytes in [&b"a=\xFC"[..], b"\xEF\xBB\xBFa=\xFC", "a=ü".as_bytes()] {
            assert_eq!(decode_properties_file(bytes.to_vec()).unwrap(), "a=ü");
        }
    }

    #[test]
    fn utf8_and_utf16_are_decoded_and_other_encodings_are_rejected() {
        let text = "node_id = 1\r\nrack = \"Zürich\"\r\n";
        let with_bom = format!("\u{feff}{text}");
        let encode_utf16 =
            |bytes: fn(u16) -> [u8; 2]| with_bom.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for bytes in [
            text.into(),
            with_bom.clone().into_bytes(),
            encode_utf16(u16::to_le_bytes),
            encode_utf16(u16::to_be_bytes),
        ] {
            assert_eq!(decode_config_file(bytes).unwrap(), text);
        }
        for with_bom in [encode_utf16(u16::to_le_bytes), encode_utf16(u16::to_be_bytes)] {
            assert_eq!(decode_config_file(with_bom[2..].to_vec()).unwrap(), text);
        }
        for text in [text, &with_bom] {
            for bytes in [u32::to_le_bytes, u32::to_be_bytes] {
                let utf32 = text.chars().map(u32::from).flat_map(bytes).collect();
                assert_eq!(
                    decode_config_file(utf32).unwrap_err(),
                    "UTF-32 is not supported; save the file as UTF-8"
                );
            }
        }
        let latin: Vec<u8> = text.chars().map(|character| character as u8).collect();
        assert_eq!(decode_config_file(latin).unwrap_err(), "line 2 is not UTF-8; save the file as UTF-8");
        assert!(decode_config_file(vec![0xFF, 0xFE, 0, 0xD8]).is_err(), "unpaired surrogate");
    }
}

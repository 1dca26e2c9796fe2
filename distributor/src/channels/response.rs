//! The part of a receiver's response that is stored with the attempt.

use std::io::Read;

use http::HeaderValue;
use http::header::LOCATION;
use outbound::Reply;
use url::Url;

use crate::model::destinations::configuration::Configuration;
use crate::model::secrets::masked_url::mask;

/// Characters that are kept.
const KEPT_CHARACTERS: usize = 1_000;
/// Bytes that are unpacked, enough for these characters.
const KEPT_BYTES: u64 = 4 * KEPT_CHARACTERS as u64;

/// The beginning of a body as text. Like a user's file, it may be compressed, be UTF-16, or have a byte-order mark.
pub(crate) fn excerpt(body: &[u8]) -> String {
    let mut plain = Vec::new();
    let read = text::reader(body).and_then(|reader| reader.take(KEPT_BYTES).read_to_end(&mut plain));
    match read {
        Err(error) if plain.is_empty() => format!("(not readable: {error})"),
        // Only the beginning of a long body was received, so its decoding may end with an error.
        _ => storable(&String::from_utf8_lossy(&plain)),
    }
}

/// Makes `Location` absolute, and masks it like an endpoint. Errors show it, and it often repeats the request's URL with its secrets.
pub(super) fn with_masked_location(mut reply: Reply, configuration: &Configuration) -> Reply {
    let masked = reply.headers.remove(LOCATION).and_then(|location| {
        let endpoint = Url::parse(&configuration.endpoint).ok()?;
        let target = endpoint.join(&String::from_utf8_lossy(location.as_bytes())).ok()?;
        HeaderValue::from_bytes(mask(target.as_str(), configuration.protocol).as_bytes()).ok()
    });
    reply.headers.extend(masked.map(|location| (LOCATION, location)));
    reply
}

/// Shortens a text that comes from a receiver, and replaces NUL, which PostgreSQL cannot store.
pub(crate) fn storable(text: &str) -> String {
    let kept = text.chars().take(KEPT_CHARACTERS);
    kept.map(|letter| if letter == '\0' { '\u{fffd}' } else { letter }).collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;

    fn gzip(text: &str) -> Vec<u8> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        packed.write_all(text.as_bytes()).unwrap();
        packed.finish().unwrap()
    }

    #[test]
    fn responses_are_decoded_like_files() {
        let text = r#"{"error":"più tardi"}"#;
        let marked = format!("\u{feff}{text}");
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for body in [text.as_bytes(), marked.as_bytes(), &utf16, &gzip(text)] {
            assert_eq!(excerpt(body), text);
        }
        assert_eq!(excerpt(b""), "");
        assert_eq!(excerpt(b"status \0 unknown"), "status \u{fffd} unknown");
        assert!(excerpt(b"%PDF-1.7 ...").contains("a PDF"));
    }

    #[test]
    fn the_beginning_of_a_long_compressed_body_is_kept() {
        let text: String = (0..50_000).map(|number| format!("{number} ")).collect();
        let received = &gzip(&text)[..outbound::SHORT_REPLY_BYTES];
        assert_eq!(excerpt(received), text[..KEPT_CHARACTERS]);
    }
}

//! The text of the HTML pages in which Moodle and Canvas export typed submissions.

/// Elements that hold no part of a submission. Canvas puts the assignment's title and the student's name in `h1`.
const SKIPPED: [&str; 4] = ["title", "h1", "style", "script"];
/// Elements that continue their line.
const INLINE: [&str; 10] = ["a", "b", "code", "em", "font", "i", "span", "strong", "u", "wbr"];

/// The visible lines, then each tag that contains `marker`, such as a link whose text is not its address.
pub(super) fn to_text(html: &str, marker: &str) -> String {
    let (mut text, mut tags) = (String::new(), String::new());
    for piece in html.split('<').skip(1) {
        let (tag, content) = piece.split_once('>').unwrap_or((piece, ""));
        let name = tag.split_whitespace().next().unwrap_or_default().to_ascii_lowercase();
        if tag.contains(marker) {
            tags.extend(["\n<", tag]);
        }
        if name == "/a" {
            text.push(' ');
        } else if !INLINE.contains(&name.trim_matches('/')) {
            text.push('\n');
        }
        if !SKIPPED.contains(&name.as_str()) {
            text.push_str(content);
        }
    }
    let text = unescape(&(text + &tags));
    let lines: Vec<_> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    lines.join("\n")
}

/// Other named characters stay as they are. They can occur only in a script's texts, which are not graded.
fn unescape(text: &str) -> String {
    let mut pieces = text.split('&');
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let entity = piece.split_once(';');
        let (character, rest) = entity.and_then(|(name, rest)| Some((character(name)?, rest))).unwrap_or(('&', piece));
        plain.push(character);
        plain.push_str(rest);
    }
    plain
}

fn character(entity: &str) -> Option<char> {
    match entity {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "nbsp" => Some(' '),
        _ => {
            let number = entity.strip_prefix('#')?;
            let (digits, radix) = number.strip_prefix(['x', 'X']).map_or((number, 10), |hex| (hex, 16));
            char::from_u32(u32::from_str_radix(digits, radix).ok()?)
        }
    }
}

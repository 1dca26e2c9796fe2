//! The page, and the dashboard's files that it loads.

macro_rules! embed {
    ($($name:literal)*) => { &[$(($name, include_str!(concat!("../../../../../dashboard/", $name)))),*] };
}

const PAGE: &str = include_str!("page.html");
const FILES: &[(&str, &str)] = embed! {
    "address.js" "api.js" "cluster.css" "dom.js" "format.js" "i18n.js" "icon.svg" "notice.js" "request.js" "session.js" "style.css"
    "view-parts.css" "view-parts.js" "steps.js" "steps/challenge.js" "steps/diagram.js" "steps/editor.js" "steps/lessons.js"
    "steps/moves.js" "steps/narration.js" "steps/parts.js" "steps/player.js" "steps/records.js" "steps/responses.js"
    "steps/scenario.js" "steps/view.css" "steps/view.js" "steps/words.js" "steps/work.js"
};

/// The media type and the content at a path.
pub(super) fn find(path: &str) -> Option<(&'static str, &'static str)> {
    if ["/", "/dashboard", "/dashboard/"].contains(&path) {
        return Some(("text/html", PAGE));
    }
    let (name, content) = FILES.iter().find(|(name, _)| path.strip_prefix("/dashboard/") == Some(name))?;
    let media_type = match name.rsplit('.').next() {
        Some("css") => "text/css",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript",
    };
    Some((media_type, content))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_that_is_referred_to_is_served() {
        for (name, text) in FILES.iter().chain(&[("page.html", PAGE)]) {
            for path in text.split('"').filter(|part| part.starts_with("/dashboard/")) {
                assert!(find(path).is_some(), "{name} refers to {path}; add it to FILES");
            }
        }
    }
}

//! Turns the values of a document into HTML. No value can become markup of its own.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use serde_json::Value;

use crate::dashboard::page::escaped;

/// A string without its quotes, or the JSON of any other value.
pub(super) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| escaped(&value.to_string()), escaped)
}

pub(super) fn code(value: &Value) -> String {
    format!("<code>{}</code>", text(value))
}

/// A description, which is Markdown. Embedded HTML is shown as text. Links and images are reduced to their text, because
/// the page must work offline.
pub(super) fn markdown(description: &Value) -> String {
    let events = Parser::new_ext(description.as_str().unwrap_or_default(), Options::ENABLE_TABLES);
    let events = events.filter_map(|event| match event {
        Event::Html(text) | Event::InlineHtml(text) => Some(Event::Text(text)),
        Event::Start(Tag::Link { .. } | Tag::Image { .. }) | Event::End(TagEnd::Link | TagEnd::Image) => None,
        event => Some(event),
    });
    let mut html = String::new();
    pulldown_cmark::html::push_html(&mut html, events);
    html
}

/// A row of a table. The cells are HTML.
pub(super) fn row(name: &str, kind: &str, notes: &str) -> String {
    format!("<tr><td>{name}</td><td>{kind}</td><td>{notes}</td></tr>\n")
}

/// A table of [`row`]s; nothing if there are none.
pub(super) fn table(caption: &str, rows: &str) -> String {
    if rows.is_empty() {
        return String::new();
    }
    format!("<table><caption>{caption}</caption><tbody>\n{rows}</tbody></table>\n")
}

/// The items of an array. Empty for any other value.
pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn text_does_not_become_markup() {
        assert_eq!(
            markdown(&json!("a <i> `<b>` [link](javascript:x) ![image](x.png)")),
            "<p>a &lt;i&gt; <code>&lt;b&gt;</code> link image</p>\n"
        );
        assert!(!markdown(&json!("<script>\nx()\n</script>")).contains('<'));
        assert_eq!(text(&json!("<b>&\"")), "&lt;b>&amp;&quot;");
        assert_eq!(text(&json!(["<"])), "[&quot;&lt;&quot;]");
    }
}

//! Text in the dashboard's two languages.

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::Serialize;

/// Plain text, without markup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[schemars(rename = "ScenarioText")]
pub struct Text {
    /// English.
    pub en: Cow<'static, str>,
    /// Italian, or the English text if a script has no translation.
    pub it: Cow<'static, str>,
}

impl Text {
    pub(crate) const fn new(en: &'static str, it: &'static str) -> Self {
        Self { en: Cow::Borrowed(en), it: Cow::Borrowed(it) }
    }

    pub(crate) fn formatted(en: std::fmt::Arguments<'_>, it: std::fmt::Arguments<'_>) -> Self {
        Self { en: en.to_string().into(), it: it.to_string().into() }
    }

    pub(crate) fn join(mut self, separator: &str, next: &Self) -> Self {
        self.en.to_mut().extend([separator, &next.en]);
        self.it.to_mut().extend([separator, &next.it]);
        self
    }

    /// The items joined by "and", if there are any.
    pub(crate) fn list(items: impl IntoIterator<Item = Self>) -> Option<Self> {
        items.into_iter().reduce(|list, next| list.join(" ", &Self::new("and", "e")).join(" ", &next))
    }

    /// Adds this text to the end of a paragraph, which may not exist yet.
    pub(crate) fn append_to(self, paragraph: &mut Option<Self>) {
        *paragraph = Some(match paragraph.take() {
            Some(start) => start.join(" ", &self),
            None => self,
        });
    }
}

/// Like `format!`, with an English and an Italian template.
macro_rules! text {
    ($en:literal, $it:literal) => {
        $crate::text::Text::formatted(format_args!($en), format_args!($it))
    };
}
pub(crate) use text;

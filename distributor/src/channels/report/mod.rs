//! A message as people read it: its subject, its formats, and the files that mail, SFTP and S3 carry.
//!
//! `outline` arranges a message in `sections` of `blocks`, which `html` and `text` write out. `table` makes CSV.

mod blocks;
mod html;
mod outline;
mod sections;
mod table;
mod text;

use distributor_api::subscription::Format;

use self::outline::Outline;
use super::message::{Message, Presented};
use super::readable;
use crate::model::messages::presentation::{Layout, Source};
use crate::model::reports::local_time::local;
use crate::model::reports::report_file::File;
use crate::model::reports::spreadsheet::CSV_TYPE;

impl Message {
    fn dated(&self) -> Option<&Presented> {
        let presented = self.presented.as_deref();
        presented.filter(|presented| presented.presentation.layout == Layout::Dated)
    }

    fn formats(&self) -> &[Format] {
        self.dated().map_or(&self.configuration.formats, |dated| &dated.presentation.formats)
    }

    fn file_of(&self, source: Source) -> Option<&File> {
        let presented = self.presented.as_deref()?;
        presented.file.as_ref().filter(|_| presented.presentation.source == source)
    }
}

/// One line that names the report and its period, or else the message's type.
pub(super) fn subject(message: &Message) -> String {
    Outline::new(message).subject()
}

pub(super) fn text(message: &Message) -> String {
    match message.dated() {
        Some(dated) if dated.presentation.source != Source::Event => text::render(&Outline::new(message)),
        _ => readable::text(&message.body),
    }
}

/// None unless it is among the formats.
pub(super) fn html(message: &Message) -> Option<String> {
    let is_wanted = message.formats().contains(&Format::Html);
    is_wanted.then(|| html::render(&Outline::new(message)))
}

/// The name and content of the attachment of the flat layout.
pub(super) fn flat_csv(message: &Message) -> Option<(String, String)> {
    let is_flat = message.dated().is_none() && message.file_of(Source::File).is_none();
    (is_flat && message.formats().contains(&Format::Csv)).then(|| {
        let name = readable::one_line(&message.kind).replace(['/', '\\', '"'], "-");
        (format!("{name}.csv"), readable::csv(&message.body))
    })
}

/// The other attachments of an e-mail.
pub(super) fn attachments(message: &Message) -> Vec<File> {
    if let Some(file) = message.file_of(Source::File) {
        return vec![file.clone()];
    }
    let formats = [Format::Csv, Format::Json].into_iter();
    let wanted = formats.filter(|format| message.dated().is_some() && message.formats().contains(format));
    wanted.map(|format| file(message, format, "")).collect()
}

/// The file for SFTP or S3. Its name is a path below the destination's folder, and the same in every attempt.
pub(super) fn upload(message: &Message) -> File {
    let id = &message.id;
    let mut file = match (message.file_of(Source::File), message.dated()) {
        (Some(file), _) => File { name: format!("{id}-{}", file.name), ..file.clone() },
        (None, Some(_)) => {
            let preferred = message.formats().first().copied();
            file(message, preferred.unwrap_or(Format::Json), &format!("-{id}"))
        }
        (None, None) => File {
            name: format!("{}-{id}.json", message.plain_kind()),
            content_type: "application/json".to_owned(),
            bytes: message.body.clone().into_bytes(),
        },
    };
    if let Some(dated) = message.dated() {
        let day = local(message.created_at, &dated.presentation.zone());
        file.name = format!("{}/{}", day.strftime("%Y/%m/%d"), file.name);
    }
    file
}

/// The message in one format. Its name has the type, the period and `suffix`.
fn file(message: &Message, format: Format, suffix: &str) -> File {
    let outline = Outline::new(message);
    let (extension, content_type, bytes) = match format {
        Format::Text => ("txt", "text/plain; charset=utf-8", text(message).into_bytes()),
        Format::Html => ("html", "text/html; charset=utf-8", html::render(&outline).into_bytes()),
        Format::Json => ("json", "application/json", message.body.clone().into_bytes()),
        Format::Csv => {
            let orders = message.file_of(Source::Report).map(|orders| orders.bytes.clone());
            ("csv", CSV_TYPE, orders.unwrap_or_else(|| table::render(message)))
        }
    };
    let period = outline.period.map(|period| format!("-{}", period.slug));
    File {
        name: format!("{}{}{suffix}.{extension}", message.plain_kind(), period.unwrap_or_default()),
        content_type: content_type.to_owned(),
        bytes,
    }
}

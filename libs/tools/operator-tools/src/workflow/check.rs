//! Finds the mistakes in documents, with the library that the service uses.

use std::collections::BTreeMap;
use std::path::PathBuf;

use expr::Json;
use workflow_api::checks::Report;

use super::source::{Input, Source};
use crate::output::Output;
use crate::screen;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// YAML or JSON documents; - is standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Also check this input against the declared ones: JSON, @FILE, or - for standard input
    #[arg(long, value_name = "INPUT")]
    input: Option<String>,

    /// Exit with 1 after warnings too
    #[arg(long)]
    strict: bool,
}

impl Args {
    /// Returns the exit code. A file that cannot be read does not keep the others from being checked.
    pub(super) async fn run(&self, output: Output) -> anyhow::Result<u8> {
        let input = Input::read("--input", self.input.as_deref(), &self.files).await?;
        let mut code = 0;
        for file in &self.files {
            let source = match Source::read(file).await {
                Ok(source) => source,
                Err(error) => {
                    screen::complain(&format!("error: {error:#}"));
                    code = 2;
                    continue;
                }
            };
            let report = workflow_document::check(&source.text, input.as_ref().map(Input::json));
            let mut fields: BTreeMap<String, Json> = Json::from_serialize(&report)?.deserialize_into()?;
            fields.insert("file".to_owned(), source.name.as_str().into());
            output.print(&fields.into(), &describe(&source, input.as_ref(), &report))?;
            code = code.max(u8::from(!report.valid || (self.strict && !report.warnings.is_empty())));
        }
        Ok(code)
    }
}

/// All findings in the order of the text, and their sum.
fn describe(source: &Source, input: Option<&Input>, report: &Report) -> String {
    let errors = report.errors.iter().map(|error| {
        let of_input = input.and_then(|input| input.show(error));
        (error, of_input.unwrap_or_else(|| source.show("error", error)))
    });
    let warnings = report.warnings.iter().map(|warning| (warning, source.show("warning", warning)));
    let mut findings: Vec<_> = errors.chain(warnings).collect();
    findings.sort_by_key(|(finding, _)| (finding.line.is_none(), finding.line, finding.column));
    let count = |count: usize, what: &str| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
    let sum = match (report.errors.len(), report.warnings.len()) {
        (0, 0) => "ok".to_owned(),
        (errors, warnings) => format!("{}, {}", count(errors, "error"), count(warnings, "warning")),
    };
    let shown: String = findings.into_iter().map(|(_, shown)| shown).collect();
    format!("{shown}{}: {sum}", source.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(text: &str) -> String {
        let source = Source { name: "a.yaml".to_owned(), text: text.to_owned() };
        describe(&source, None, &workflow_document::check(text, None))
    }

    #[test]
    fn errors_and_warnings_come_in_the_order_of_the_text() {
        let shown = checked("id: a\nsteps:\n  - id: b\n    colour: red\n    type: wait\n    for: soon\n");
        let lines: Vec<_> = shown.lines().collect();
        assert!(lines[0].starts_with("a.yaml:4:5: warning: steps[0].colour"), "{shown}");
        assert_eq!(lines[1..3], [" 4 |     colour: red", "   |     ^"]);
        assert!(lines[3].starts_with("a.yaml:6:") && lines[3].contains(": error: "), "{shown}");
        assert_eq!(lines[6..], ["a.yaml: 1 error, 1 warning"]);
    }

    #[test]
    fn the_examples_have_no_findings() {
        for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../workflow/examples")).unwrap() {
            let path = file.unwrap().path();
            if !path.to_string_lossy().contains(".input.") {
                assert_eq!(checked(&std::fs::read_to_string(path).unwrap()), "a.yaml: ok");
            }
        }
    }
}

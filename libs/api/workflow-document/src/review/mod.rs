//! All errors and warnings of a document, with their positions.

#[cfg(test)]
mod tests;

use api_common::Finding;
use error::Result;
use expr::Json;
use workflow_api::checks::Report;

use crate::definition::{Definition, Reference, Source};
use crate::inputs::Inputs;
use crate::level::Level;
use crate::parse::{Parsed, parse};
use crate::read::{Pointer, Positions, read};
use crate::wording::{finding, rejection};

/// Checks the JSON or YAML text of a document, and its `input` if it has one. A given `input` replaces the document's own.
#[must_use]
pub fn check(text: &str, input: Option<&Json>) -> Report {
    let located = match read(text) {
        Ok(located) => located,
        Err(error) => return Report::new(vec![error], Vec::new()),
    };
    let mut review = Review::new(&located.json, Some(&located.positions), Source::Check);
    if let Some(input) = input {
        review.positions = None;
        review.check_input(input);
    } else if let Some(input) = located.json.get("input") {
        review.check_input(input);
    }
    review.report()
}

/// A document that has been read, to which the caller can add what it knows.
#[derive(Debug)]
pub struct Review<'a> {
    positions: Option<&'a Positions>,
    definition: Option<Definition>,
    inputs: Inputs,
    references: Vec<Reference>,
    /// In the order in which they were found.
    errors: Vec<Finding>,
    warnings: Vec<Finding>,
    /// Findings that only count those beyond the limit.
    more_errors: Option<Finding>,
    more_warnings: Option<Finding>,
}

impl<'a> Review<'a> {
    /// Reads a new document. With `positions`, the findings have lines and columns.
    #[must_use]
    pub fn new(document: &Json, positions: Option<&'a Positions>, source: Source) -> Self {
        Self::of(parse(document, source, Level::CURRENT), positions)
    }

    fn of(parsed: Parsed, positions: Option<&'a Positions>) -> Self {
        let locate = |(finding, pointer): (Finding, Pointer)| match positions {
            Some(positions) => positions.locate(finding, &pointer),
            None => finding,
        };
        let more = |message: String| finding("document", message);
        let (errors, warnings) = (parsed.errors, parsed.warnings);
        let mut review = Self {
            positions,
            definition: parsed.definition,
            inputs: parsed.inputs,
            references: parsed.references,
            more_errors: errors.is_full().then(|| more("document: further errors are not shown".to_owned())),
            more_warnings: (warnings.left_out > 0)
                .then(|| more(format!("{} more warnings are not shown", warnings.left_out))),
            errors: errors.kept.into_iter().map(locate).collect(),
            warnings: warnings.kept.into_iter().map(locate).collect(),
        };
        // It is the likely cause of the errors, and a rejection shows no warnings.
        if let Some(cause) = positions.and_then(Positions::false_space).filter(|_| !review.errors.is_empty()) {
            review.errors.insert(0, cause.clone());
        }
        let is_new = |remark: &&Finding| review.errors.iter().all(|error| place(error) != place(remark));
        let remarks = positions.into_iter().flat_map(Positions::warnings);
        review.warnings.extend(remarks.filter(is_new).cloned());
        review
    }

    /// The document, unless it has errors.
    #[must_use]
    pub fn definition(&self) -> Option<&Definition> {
        self.definition.as_ref()
    }

    /// The services and definitions that it names, also if it has errors.
    #[must_use]
    pub fn references(&self) -> &[Reference] {
        &self.references
    }

    /// Adds a warning about the value of a field.
    pub fn warn(&mut self, warning: Finding) {
        self.warnings.push(self.locate(warning));
    }

    /// Adds the mistakes in the input of a start.
    pub fn check_input(&mut self, input: &Json) {
        let checked = self.inputs.check(input.clone());
        for error in checked.errors {
            self.errors.push(self.locate(error));
        }
        checked.warnings.into_iter().for_each(|warning| self.warn(warning));
    }

    fn locate(&self, finding: Finding) -> Finding {
        match self.positions {
            Some(positions) => positions.locate(finding, &Pointer::Value),
            None => finding,
        }
    }

    /// All findings, in the order of the text.
    #[must_use]
    pub fn report(self) -> Report {
        Report::new(sorted(self.errors, self.more_errors), sorted(self.warnings, self.more_warnings))
    }

    /// The document with its warnings.
    ///
    /// # Errors
    /// The first error that was found, with all of them as its cause.
    pub fn accept(mut self) -> Result<Definition> {
        let (first, definition) = (self.errors.first().cloned(), self.definition.take());
        let report = self.report();
        let (None, Some(mut definition)) = (&first, definition) else {
            let first = first.unwrap_or_else(|| finding("document", "it is not valid".to_owned()));
            return Err(rejection(&first.field, &first.message, report.errors));
        };
        for Finding { message, .. } in report.warnings {
            if !definition.warnings.contains(&message) {
                definition.warnings.push(message);
            }
        }
        Ok(definition)
    }
}

impl Definition {
    /// Reads a document that is to be stored as a definition, also one inside `{"workflow": …}`.
    pub fn new(document: &Json) -> Result<Self> {
        Review::new(document, None, Source::Definition).accept()
    }

    /// Reads a document from the database, which was accepted at `level`.
    ///
    /// # Errors
    /// No release would have stored it.
    pub fn stored(document: &Json, level: Level) -> Result<Self> {
        Review::of(parse(document, Source::Stored, level), None).accept()
    }
}

/// Findings without a position come last.
fn place(finding: &Finding) -> (u32, u32) {
    (finding.line.unwrap_or(u32::MAX), finding.column.unwrap_or(u32::MAX))
}

fn sorted(mut findings: Vec<Finding>, last: Option<Finding>) -> Vec<Finding> {
    findings.sort_by_key(place);
    findings.dedup();
    findings.extend(last);
    findings
}

//! Detects duplicate and mutually exclusive names in attributes.

use darling::error::Accumulator;
use proc_macro2::Span;

use crate::diagnostics::{self, Report};

/// Each name seen so far, with the spans of all its occurrences.
///
/// Names are kept in order of first occurrence, so that errors have a stable order.
#[derive(Default)]
pub(crate) struct Occurrences(Vec<(String, Vec<Span>)>);

impl Occurrences {
    pub(crate) fn add(&mut self, name: &str, span: Span) {
        match self.0.iter_mut().find(|(seen, _)| seen == name) {
            Some((_, spans)) => spans.push(span),
            None => self.0.push((name.to_owned(), vec![span])),
        }
    }

    /// Reports an error at every occurrence of a name that occurs more than once.
    pub(crate) fn report_duplicates(&self, errors: &mut Accumulator) {
        for (name, spans) in self.0.iter().filter(|(_, spans)| spans.len() > 1) {
            for span in spans {
                errors.report(*span, format!("`{name}` is specified more than once"));
            }
        }
    }

    /// Checks pairs of mutually exclusive names. If both names of a pair occur, reports an error at
    /// the first occurrence of each.
    pub(crate) fn report_conflicts(&self, pairs: &[(&str, &str)], errors: &mut Accumulator) {
        let conflict = |span: Span, name: &str, other: &str| {
            diagnostics::error(span, format!("`{name}` cannot be combined with `{other}`"))
        };
        for &(first, second) in pairs {
            if let Some(first_span) = self.first_span(first)
                && let Some(second_span) = self.first_span(second)
            {
                errors.push(conflict(first_span, first, second));
                errors.push(conflict(second_span, second, first));
            }
        }
    }

    fn first_span(&self, name: &str) -> Option<Span> {
        let (_, spans) = self.0.iter().find(|(seen, _)| seen == name)?;
        spans.first().copied()
    }
}

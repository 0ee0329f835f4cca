//! The `--only` option.

/// The variants that `--only` selects.
#[derive(Debug, Clone, Copy)]
pub struct Selection<'a>(Option<&'a str>);

impl<'a> Selection<'a> {
    /// Creates a selection from the value of `--only`. `None` selects all variants.
    pub fn new(only: Option<&'a str>) -> Self {
        Self(only)
    }

    /// Returns whether the name `variant` contains one of the comma-separated parts of `--only`.
    pub fn includes(self, variant: &str) -> bool {
        self.0
            .is_none_or(|only| only.split(',').any(|part| variant.contains(part)))
    }
}

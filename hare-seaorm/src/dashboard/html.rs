//! HTML templates with automatic escaping. All text reaches a page through this module.
//!
//! Invariant: untrusted text is never interpreted as markup. Markup comes only from this crate's
//! templates (`&'static str`). Every value inserted for a `{}` is escaped, unless it is already
//! [`Html`]. A `{}` must be between tags or in a quoted attribute, never in a script or a style.

/// A fragment of HTML in which all text has been escaped.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Html(String);

/// Builds [`Html`] by replacing each `{}` of a template with an escaped value:
/// `html!("<td>{}</td>", topic)`. A wrong number of values is a compile error.
macro_rules! html {
    ($template:literal $(, $value:expr)* $(,)?) => {{
        const _: () = $crate::dashboard::html::check_template($template, &[$(stringify!($value)),*]);
        $crate::dashboard::html::Html::from_template($template, &[$(&$value),*])
    }};
}
pub(super) use html;

/// Panics unless `template` has one `{}` for each of `values`.
pub(super) const fn check_template(template: &str, values: &[&str]) {
    let mut placeholders = 0;
    let mut rest = template.as_bytes();
    while let [_, following @ ..] = rest {
        if matches!(rest, [b'{', b'}', ..]) {
            placeholders += 1;
        }
        rest = following;
    }
    assert!(
        placeholders == values.len(),
        "the HTML template needs one value per placeholder"
    );
}

impl Html {
    /// Replaces each `{}` in `template` with the next of `values`. Call it through `html!`.
    pub(super) fn from_template(template: &'static str, values: &[&dyn Render]) -> Self {
        let mut out = String::with_capacity(template.len() + 16 * values.len());
        for (index, markup) in template.split("{}").enumerate() {
            out.push_str(markup);
            values.get(index).render(&mut out);
        }
        Self(out)
    }

    /// Appends `value`, escaping it unless it is already [`Html`].
    pub(super) fn push(&mut self, value: impl Render) {
        value.render(&mut self.0);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn into_string(self) -> String {
        self.0
    }
}

impl FromIterator<Html> for Html {
    fn from_iter<I: IntoIterator<Item = Html>>(fragments: I) -> Self {
        Self(fragments.into_iter().map(|fragment| fragment.0).collect())
    }
}

/// Returns true for control characters, including those that reorder bidirectional text.
pub(super) fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A value that can be inserted into a template.
pub(super) trait Render {
    /// Appends the value to `out` as HTML, escaping any text.
    fn render(&self, out: &mut String);
}

impl Render for Html {
    fn render(&self, out: &mut String) {
        out.push_str(&self.0);
    }
}

impl Render for str {
    fn render(&self, out: &mut String) {
        for character in self.chars() {
            match character {
                '&' => out.push_str("&amp;"),
                '<' => out.push_str("&lt;"),
                '>' => out.push_str("&gt;"),
                '"' => out.push_str("&quot;"),
                '\'' => out.push_str("&#39;"),
                // HTML does not allow control characters other than whitespace.
                character if is_control(character) && !character.is_whitespace() => {
                    out.push('\u{fffd}')
                }
                character => out.push(character),
            }
        }
    }
}

impl Render for String {
    fn render(&self, out: &mut String) {
        self.as_str().render(out);
    }
}

macro_rules! impl_render_for_integers {
    ($($integer:ty)*) => {
        $(impl Render for $integer {
            fn render(&self, out: &mut String) {
                out.push_str(&self.to_string());
            }
        })*
    };
}

impl_render_for_integers! { u64 i64 i32 usize }

impl<T: Render + ?Sized> Render for &T {
    fn render(&self, out: &mut String) {
        (**self).render(out);
    }
}

/// `None` renders nothing.
impl<T: Render> Render for Option<T> {
    fn render(&self, out: &mut String) {
        if let Some(value) = self {
            value.render(out);
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_is_escaped_and_markup_is_not() {
        let hostile = r#""><script>alert('1')</script>&amp;"#;
        let cell = html!("<td title=\"{}\">{}</td>", hostile, 7_u64);
        let row = html!("<tr>{}{}</tr>", cell, None::<&str>);
        assert_eq!(
            row.into_string(),
            "<tr><td title=\"&quot;&gt;&lt;script&gt;alert(&#39;1&#39;)&lt;/script&gt;&amp;amp;\">7</td></tr>"
        );
    }

    #[test]
    #[should_panic(expected = "one value per placeholder")]
    fn a_missing_value_is_rejected() {
        super::check_template("<td>{}{}</td>", &["topic"]);
    }

    #[test]
    fn control_characters_are_replaced() {
        assert_eq!(
            html!("{}", "a\u{202e}b\0c\nd").into_string(),
            "a\u{fffd}b\u{fffd}c\nd"
        );
    }
}

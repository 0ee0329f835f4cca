//! Maps the ordering keys of a renamed entity to their current form.

/// A part of the ordering keys that an entity wrote under a former label.
#[derive(Debug)]
pub(crate) struct FormerKeys {
    pub(crate) text: String,
    /// Whether the keys start with `text`, instead of containing it.
    pub(crate) is_prefix: bool,
    /// The corresponding part of the current keys, which can contain `text`.
    pub(crate) current: String,
}

impl FormerKeys {
    /// Returns the current form of `key`, if it is one of these keys.
    pub(crate) fn rename(&self, key: &str) -> Option<String> {
        let has = |text: &str| {
            key.find(text)
                .is_some_and(|start| start == 0 || !self.is_prefix)
        };
        let is_current = self.current.contains(&self.text) && has(&self.current);
        (has(&self.text) && !is_current).then(|| key.replacen(&self.text, &self.current, 1))
    }
}

//! A range of keys.

/// The keys after `after`, up to and including `through`, in the order of scans (byte by byte). If one range begins where another ends,
/// they have no key in common and leave none out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KeyRange {
    /// The key before the first one; `None`: the range starts at the first key.
    pub after: Option<String>,
    /// The last key; `None`: the range has no end.
    pub through: Option<String>,
}

impl KeyRange {
    /// Whether `key` is in the range.
    #[must_use]
    pub fn contains(&self, key: &str) -> bool {
        let is_after_start = self.after.as_deref().is_none_or(|after| key > after);
        is_after_start && !self.is_behind(key)
    }

    /// Whether `key` lies after the range.
    fn is_behind(&self, key: &str) -> bool {
        self.through.as_deref().is_some_and(|through| key > through)
    }

    /// Whether the range has no keys after `key`.
    #[must_use]
    pub(crate) fn ends_by(&self, key: &str) -> bool {
        self.through.as_deref() == Some(key) || self.is_behind(key)
    }
}

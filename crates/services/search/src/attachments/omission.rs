//! Why text of an attachment is missing from the extract, and how the metric counts that.

/// Why some or all of an attachment's text is not searched.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Omission {
    /// The text is longer than a document's or a message's limit.
    #[error("it has too much text")]
    TextLimit,
    /// The file is too large, or lies within too many attached messages.
    #[error("it is too large")]
    Size,
    /// The extractor has reached its limit of CPU time.
    #[error("it needs too much CPU time")]
    Time,
    /// The extractor has reached its limit of memory.
    #[error("it needs too much memory")]
    Memory,
    /// The file is encrypted.
    #[error("it needs a password")]
    Locked,
    /// The file, or a part of it, is malformed.
    #[error("it is damaged")]
    Damaged,
    /// Earlier attachments have used up a limit of the message.
    #[error("its message has too many documents, or too much text")]
    MessageLimit,
}

/// Returns the metric's label for an attachment that has yielded this text.
pub(super) fn outcome(text: &str, omission: Option<Omission>) -> &'static str {
    match omission {
        None if text.is_empty() => "empty",
        None => "extracted",
        Some(_) if !text.is_empty() => "cut",
        Some(Omission::Size | Omission::Time | Omission::Memory) => "too_large",
        Some(Omission::Locked) => "locked",
        Some(Omission::Damaged) => "unreadable",
        Some(Omission::TextLimit | Omission::MessageLimit) => "skipped",
    }
}

//! The `type` of a new part.

use std::collections::BTreeMap;

use mail_message::limits::PARAMETERS_MAX;

/// A media type with the parameters that a client has left on it, as uploads return them.
pub(super) struct MediaType {
    /// `type/subtype`, in lower case.
    pub(super) name: String,
    /// The parameters, by their names in lower case.
    pub(super) parameters: BTreeMap<String, String>,
}

impl MediaType {
    /// Returns `None` if the type or a parameter is invalid. Browsers give unknown files an empty type.
    pub(super) fn parse(text: &str, default: &str) -> Option<Self> {
        let mut pieces = text.split(';').map(str::trim).filter(|piece| !piece.is_empty());
        let name = pieces.next().unwrap_or(default).to_ascii_lowercase();
        let (main, sub) = name.split_once('/')?;
        let parameters = pieces.by_ref().take(PARAMETERS_MAX).map(|piece| {
            let (attribute, value) = piece.split_once('=')?;
            let value = value.trim_matches('"');
            let is_text = !value.contains(|character: char| character.is_control() || character == '"');
            // With an asterisk, it could take the place of another one (RFC 2231).
            let is_simple = is_token(attribute) && !attribute.contains('*') && is_text;
            is_simple.then(|| (attribute.to_ascii_lowercase(), value.to_owned()))
        });
        let parameters = parameters.collect::<Option<_>>()?;
        (is_token(main) && is_token(sub) && pieces.next().is_none()).then_some(Self { name, parameters })
    }

    pub(super) fn is_multipart(&self) -> bool {
        self.name.starts_with("multipart/")
    }

    pub(super) fn is_message(&self) -> bool {
        self.name == "message/rfc822"
    }
}

/// `token` (RFC 2045 §5.1).
pub(super) fn is_token(text: &str) -> bool {
    (1..=200).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_graphic() && !b"()<>@,;:\\\"/[]?=".contains(&byte))
}

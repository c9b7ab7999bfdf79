//! Parses the patch of an Email (RFC 8620 §5.3).

use mailstore::MailboxId;
use mailstore::emails::edit::{Patch, SetPatch};
use mailstore::emails::flags_of;
use mailstore::flags::KEYWORDS_MAX;
use serde_json::Value;

use crate::call::Call;
use crate::error::SetError;
use crate::methods::standard::Object;
use crate::references::unescape;

pub(super) fn parse(call: &Call<'_>, id: &str, patch: &Object) -> Result<Patch, SetError> {
    let mut mailboxes = SetPatch::default();
    let mut keywords = SetPatch::default();
    let mut errors = Vec::new();
    for (path, value) in patch {
        let (property, member) =
            path.split_once('/').map_or((path.as_str(), None), |(property, member)| (property, Some(member)));
        if member.is_some_and(|member| member.contains('/') || patch.contains_key(property)) {
            return Err(SetError::new("invalidPatch", "a path is too long, or lies within another"));
        }
        let given = (member.map(unescape), value);
        let parsed = match property {
            // Nothing is in a mailbox that does not exist.
            "mailboxIds" => extend_patch(&mut mailboxes, given, |id| {
                Some(call.user.mailbox_ids().parse(call.id(id)).unwrap_or(MailboxId(0)))
            }),
            "keywords" => extend_patch(&mut keywords, given, super::keyword),
            _ => (path == "id" && value == id).then_some(()),
        };
        if parsed.is_none() {
            errors.push(SetError::property(property, "the property is invalid, or cannot be changed"));
        }
    }
    SetError::merge(errors)?;
    if keywords.added.len() > KEYWORDS_MAX {
        return Err(SetError::bare("tooManyKeywords"));
    }
    if flags_of(keywords.added.iter().map(String::as_str)).is_none() {
        return Err(SetError::property("keywords", "a keyword is invalid"));
    }
    if keywords.added.is_disjoint(&keywords.removed) && mailboxes.added.is_disjoint(&mailboxes.removed) {
        Ok(Patch { mailboxes, keywords })
    } else {
        Err(SetError::new("invalidPatch", "the same member is both added and removed"))
    }
}

/// Adds the change of one member to a patch, or of the whole set.
fn extend_patch<T: Ord>(
    patch: &mut SetPatch<T>,
    given: (Option<String>, &Value),
    parse: impl Fn(&str) -> Option<T>,
) -> Option<()> {
    match given {
        (Some(member), Value::Bool(true)) => _ = patch.added.insert(parse(&member)?),
        // Some clients write false for null.
        (Some(member), Value::Null | Value::Bool(false)) => _ = patch.removed.insert(parse(&member)?),
        (None, Value::Null) => patch.replaces = true,
        (None, Value::Object(members)) => {
            patch.replaces = true;
            for (member, value) in members.iter().filter(|(_, value)| **value != false) {
                if *value != true {
                    return None;
                }
                patch.added.insert(parse(member)?);
            }
        }
        _ => return None,
    }
    Some(())
}

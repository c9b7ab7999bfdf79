//! STATUS.

use crate::command::{Addressing, CommandBody};
use crate::parse::context::{Context, Parsed, expected};
use crate::parse::mailbox::mailbox_after;
use crate::parse::strings::{atom, list1, sp_before};
use crate::types::StatusItem;

/// `status = "STATUS" SP mailbox SP "(" status-att *(SP status-att) ")"` (RFC 3501 §9)
pub(crate) fn status<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, mailbox) = mailbox_after(context, input)?;
    let (rest, ()) = sp_before(context, "items such as (MESSAGES)", rest)?;
    let (rest, items) = status_items(context, rest)?;
    Ok((rest, CommandBody::Status { mailbox, items }))
}

/// `"(" status-att *(SP status-att) ")"` (RFC 3501 §9), each item once.
pub(crate) fn status_items<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, Vec<StatusItem>> {
    let (rest, mut items) = list1(context, input, status_att)?;
    let mut seen = Vec::with_capacity(StatusItem::ALL.len());
    items.retain(|item| {
        let new = !seen.contains(item);
        if new {
            seen.push(*item);
        }
        new
    });
    Ok((rest, items))
}

/// `status-att = "MESSAGES" / "RECENT" / "UIDNEXT" / "UIDVALIDITY" / "UNSEEN"` (RFC 3501 §9) and more.
fn status_att(input: &[u8]) -> Parsed<'_, StatusItem> {
    let (rest, word) = atom(input).map_err(|_| expected(input, "an item such as MESSAGES"))?;
    match StatusItem::named(word) {
        Some(item) => Ok((rest, item)),
        None => Err(expected(input, "a known item such as MESSAGES")),
    }
}

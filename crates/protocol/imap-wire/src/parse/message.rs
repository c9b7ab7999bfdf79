//! STORE, COPY, MOVE and UID EXPUNGE.

use crate::command::{Addressing, CommandBody, CopyOrMove, Leniency, Store, StoreAction};
use crate::parse::context::{Context, Parsed, expect, expected};
use crate::parse::flag::store_flags;
use crate::parse::mailbox::mailbox_after;
use crate::parse::select::mod_sequence_valzer;
use crate::parse::sequence::message_set_after;
use crate::parse::strings::{exact, keyword, nz_number, sp, sp_before};
use crate::types::ModSeq;
use nom::bytes::complete::tag_no_case;

/// `store = "STORE" SP sequence-set [store-modifiers] SP store-att-flags` (RFC 3501 §9, RFC 4466 §3)
pub(crate) fn store<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    let (rest, set) = message_set_after(context, input)?;
    let (rest, ()) = sp_before(context, "FLAGS, +FLAGS or -FLAGS", rest)?;
    let (rest, unchanged_since) = match rest.first() {
        Some(b'(') => {
            let (rest, modifier) = store_modifier(context, rest)?;
            let (rest, ()) = sp(context, rest)?;
            (rest, Some(modifier))
        }
        _ => (rest, None),
    };
    let (rest, (action, silent)) = store_action(rest)?;
    let (rest, ()) = sp_before(context, "flags", rest)?;
    let (rest, flags) = store_flags(context, rest)?;
    // If a flag was dropped, the client must learn which flags were stored (RFC 3501 §7.1, PERMANENTFLAGS).
    let silent = silent && !context.leniencies().has(Leniency::UnknownFlag);
    Ok((rest, CommandBody::Store(Store { addressing, set, unchanged_since, action, silent, flags })))
}

/// `store-modifier =/ "UNCHANGEDSINCE" SP mod-sequence-valzer` (RFC 7162 §7), in its parentheses.
fn store_modifier<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, ModSeq> {
    let (rest, ()) = exact("(", input)?;
    let (rest, ()) = expect("UNCHANGEDSINCE", rest, keyword("UNCHANGEDSINCE"))?;
    let (rest, ()) = sp(context, rest)?;
    let (rest, value) = mod_sequence_valzer(rest)?;
    let (rest, ()) = exact(")", rest)?;
    Ok((rest, value))
}

/// `store-att-flags = (["+" / "-"] "FLAGS" [".SILENT"]) SP ...` (RFC 3501 §9)
fn store_action(input: &[u8]) -> Parsed<'_, (StoreAction, bool)> {
    let (rest, action) = match input.split_first() {
        Some((b'+', rest)) => (rest, StoreAction::Add),
        Some((b'-', rest)) => (rest, StoreAction::Remove),
        _ => (input, StoreAction::Replace),
    };
    let (rest, _) =
        tag_no_case("FLAGS")(rest).map_err(|_: nom::Err<()>| expected(input, "FLAGS, +FLAGS or -FLAGS"))?;
    match tag_no_case::<_, _, ()>(".SILENT")(rest) {
        Ok((rest, _)) => Ok((rest, (action, true))),
        Err(_) => Ok((rest, (action, false))),
    }
}

/// `copy = "COPY" SP sequence-set SP mailbox` (RFC 3501 §9)
pub(crate) fn copy<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    set_and_mailbox(context, addressing, input).map(|(rest, copy)| (rest, CommandBody::Copy(copy)))
}

/// `move = "MOVE" SP sequence-set SP mailbox` (RFC 6851 §5)
pub(crate) fn move_messages<'a>(
    context: &Context,
    addressing: Addressing,
    input: &'a [u8],
) -> Parsed<'a, CommandBody> {
    set_and_mailbox(context, addressing, input).map(|(rest, moved)| (rest, CommandBody::Move(moved)))
}

fn set_and_mailbox<'a>(context: &Context, addressing: Addressing, input: &'a [u8]) -> Parsed<'a, CopyOrMove> {
    let (rest, set) = message_set_after(context, input)?;
    let (rest, mailbox) = mailbox_after(context, rest)?;
    Ok((rest, CopyOrMove { addressing, set, mailbox }))
}

/// `uid-expunge = "UID" SP "EXPUNGE" SP sequence-set` (RFC 4315 §4)
pub(crate) fn uid_expunge<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    message_set_after(context, input).map(|(rest, set)| (rest, CommandBody::UidExpunge(set)))
}

/// `uidbatches = "UIDBATCHES" SP nz-number [SP nz-number ":" nz-number]`: the size, and which batches (RFC 10022)
pub(crate) fn uid_batches<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, ()) = sp_before(context, "a batch size", input)?;
    let (rest, size) = nz_number(rest)?;
    if !matches!(rest, [b' ', byte, ..] if byte.is_ascii_digit()) {
        return Ok((rest, CommandBody::UidBatches { size, batches: None }));
    }
    let (rest, ()) = sp(context, rest)?;
    let (rest, first) = nz_number(rest)?;
    let (rest, ()) = exact(":", rest)?;
    let (rest, last) = nz_number(rest)?;
    let batches = Some((first, last));
    Ok((rest, CommandBody::UidBatches { size, batches }))
}

//! SETACL, DELETEACL, GETACL, LISTRIGHTS and MYRIGHTS.

use crate::command::{Addressing, CommandBody, StoreAction};
use crate::parse::context::{Context, Parsed, expect, expected};
use crate::parse::mailbox::{mailbox, mailbox_after};
use crate::parse::strings::{astring, sp_before};
use crate::types::MailboxName;

const IDENTIFIER: &str = "a user such as ada@example.org";
const RIGHTS: &str = "rights such as lrs";

/// `setacl = "SETACL" SP mailbox SP identifier SP mod-rights`, `mod-rights = astring` (RFC 4314 §7)
pub(crate) fn set_acl<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, (mailbox, identifier)) = mailbox_and_identifier(context, input)?;
    let (rest, ()) = sp_before(context, RIGHTS, rest)?;
    let (rest, text) = utf8_astring(context, RIGHTS, rest)?;
    let (action, rights) = match text.split_at_checked(1) {
        Some(("+", rights)) => (StoreAction::Add, rights),
        Some(("-", rights)) => (StoreAction::Remove, rights),
        _ => (StoreAction::Replace, text.as_str()),
    };
    let rights = rights.to_owned();
    Ok((rest, CommandBody::SetAcl { mailbox, identifier, action, rights }))
}

/// `deleteacl = "DELETEACL" SP mailbox SP identifier` (RFC 4314 §7)
pub(crate) fn delete_acl<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, (mailbox, identifier)) = mailbox_and_identifier(context, input)?;
    Ok((rest, CommandBody::DeleteAcl { mailbox, identifier }))
}

/// `getacl = "GETACL" SP mailbox` (RFC 4314 §7)
pub(crate) fn get_acl<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    mailbox_after(context, input).map(|(rest, mailbox)| (rest, CommandBody::GetAcl(mailbox)))
}

/// `listrights = "LISTRIGHTS" SP mailbox SP identifier` (RFC 4314 §7)
pub(crate) fn list_rights<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    let (rest, (mailbox, identifier)) = mailbox_and_identifier(context, input)?;
    Ok((rest, CommandBody::ListRights { mailbox, identifier }))
}

/// `myrights = "MYRIGHTS" SP mailbox` (RFC 4314 §7)
pub(crate) fn my_rights<'a>(context: &Context, _: Addressing, input: &'a [u8]) -> Parsed<'a, CommandBody> {
    mailbox_after(context, input).map(|(rest, mailbox)| (rest, CommandBody::MyRights(mailbox)))
}

/// `mailbox SP identifier`, `identifier = astring` (RFC 4314 §7), with the space before them.
fn mailbox_and_identifier<'a>(context: &Context, input: &'a [u8]) -> Parsed<'a, (MailboxName, String)> {
    let (rest, ()) = sp_before(context, "a mailbox name", input)?;
    let (rest, mailbox) = mailbox(context, rest)?;
    let (rest, ()) = sp_before(context, IDENTIFIER, rest)?;
    let (rest, identifier) = utf8_astring(context, IDENTIFIER, rest)?;
    Ok((rest, (mailbox, identifier)))
}

fn utf8_astring<'a>(context: &Context, what: &'static str, input: &'a [u8]) -> Parsed<'a, String> {
    let (rest, text) = expect(what, input, |input| astring(context, input))?;
    match String::from_utf8(text.into_owned()) {
        Ok(text) => Ok((rest, text)),
        Err(_) => Err(expected(input, what)),
    }
}

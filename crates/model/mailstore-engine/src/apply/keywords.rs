//! Translates keywords from names to bits of a mailbox's keyword table, and between tables.
//!
//! A full table gives the place of a keyword that no message has to a new one. No message changes, so no MODSEQ does. Retained
//! records of expunged messages do not count as uses: a session that still fetches one may see the new keyword on it.

use super::Abort;
use super::workspace::Workspace;
use mailstore::error::Rejection;
use mailstore::flags::{FlagBits, KEYWORDS_MAX, Keyword, NamedFlags};
use mailstore::ids::{MailboxId, Uid};
use mailstore::mailbox::Mailbox;
use mailstore::uid_set::UidSet;

/// The keywords of one mailbox that the current entry knows to be in use.
#[derive(Clone, Copy, Default)]
pub(super) struct KeywordUsage {
    used: FlagBits,
    /// Whether `used` includes those of the stored messages. They are read only if the table overflows.
    is_complete: bool,
}

/// Returns the bits for these flags, adding missing keywords to the table.
pub(super) fn bits_adding(
    work: &mut Workspace<'_>,
    id: MailboxId,
    flags: &NamedFlags,
) -> Result<FlagBits, Abort> {
    let (bits, dropped) = bits_lossy(work, id, flags)?;
    require_all(work, bits, dropped)
}

/// Like [`bits_adding`], for imported flags: drops keywords that do not fit in the table, and also returns their
/// number.
pub(super) fn bits_lossy(
    work: &mut Workspace<'_>,
    id: MailboxId,
    flags: &NamedFlags,
) -> Result<(FlagBits, u32), Abort> {
    add_all(work, id, flags.system, flags.keywords.iter())
}

/// Returns the bits for those flags that are in the table.
pub(super) fn bits_known(mailbox: &Mailbox, flags: &NamedFlags) -> FlagBits {
    let known = flags.keywords.iter().filter_map(|keyword| index(mailbox, keyword));
    known.map(FlagBits::keyword).fold(system_bits(flags.system), FlagBits::with)
}

/// Translates flags from the table `source` to `target`'s table, adding missing keywords.
pub(super) fn translated(
    work: &mut Workspace<'_>,
    source: &[Keyword],
    target: MailboxId,
    flags: FlagBits,
) -> Result<FlagBits, Abort> {
    let (bits, dropped) = add_all(work, target, flags, names(source, flags))?;
    require_all(work, bits, dropped)
}

/// Like [`translated`], but drops keywords that do not fit in the table.
pub(super) fn translated_lossy(
    work: &mut Workspace<'_>,
    source: &[Keyword],
    target: MailboxId,
    flags: FlagBits,
) -> Result<FlagBits, Abort> {
    Ok(add_all(work, target, flags, names(source, flags))?.0)
}

fn require_all(work: &Workspace<'_>, bits: FlagBits, dropped: u32) -> Result<FlagBits, Abort> {
    if dropped == 0 || work.drops_keywords { Ok(bits) } else { Err(Rejection::TooManyKeywords.into()) }
}

/// Bits beyond the table are ignored.
fn names(table: &[Keyword], flags: FlagBits) -> impl Iterator<Item = &Keyword> {
    flags.keyword_indexes().filter_map(|index| table.get(index))
}

fn system_bits(flags: FlagBits) -> FlagBits {
    flags.system_flags().map(FlagBits::system).fold(FlagBits::EMPTY, FlagBits::with)
}

fn index(mailbox: &Mailbox, keyword: &Keyword) -> Option<usize> {
    mailbox.keywords.iter().position(|known| known == keyword)
}

/// Returns the bits of the system flags and keywords, and the number of keywords that did not fit.
fn add_all<'k>(
    work: &mut Workspace<'_>,
    id: MailboxId,
    system: FlagBits,
    keywords: impl Iterator<Item = &'k Keyword>,
) -> Result<(FlagBits, u32), Abort> {
    let mut bits = system_bits(system);
    let mut dropped = 0;
    for keyword in keywords {
        match add(work, id, keyword)? {
            Some(index) => {
                bits = bits.with(FlagBits::keyword(index));
                let usage = work.keyword_usage.entry(id).or_default();
                usage.used = usage.used.with(bits);
            }
            None => dropped += 1,
        }
    }
    Ok((bits, dropped))
}

/// Returns the index of a keyword, or `None` if it is new and does not fit.
fn add(work: &mut Workspace<'_>, id: MailboxId, keyword: &Keyword) -> Result<Option<usize>, Abort> {
    let mailbox = &work.mailbox(id)?.mailbox;
    if let Some(index) = index(mailbox, keyword) {
        return Ok(Some(index));
    }
    let length = mailbox.keywords.len();
    let free = match length {
        ..KEYWORDS_MAX => Some(length),
        _ if work.has_policy => find_unused(work, id)?,
        _ => None,
    };
    if let Some(index) = free {
        let table = &mut work.mailbox_mut(id)?.mailbox.keywords;
        match table.get_mut(index) {
            Some(unused) => *unused = keyword.clone(),
            None => table.push(keyword.clone()),
        }
    }
    Ok(free)
}

fn find_unused(work: &mut Workspace<'_>, id: MailboxId) -> Result<Option<usize>, Abort> {
    let mut usage = work.keyword_usage.get(&id).copied().unwrap_or_default();
    if !usage.is_complete {
        work.scan_hot(id, &UidSet::range(Uid::MIN, Uid::MAX), &mut |_, block| {
            let flags = block.states.iter().map(|state| state.flags);
            usage.used = flags.fold(usage.used, FlagBits::with);
            usage.used.first_unset_keyword().is_some()
        })?;
        usage.is_complete = true;
        work.keyword_usage.insert(id, usage);
    }
    Ok(usage.used.first_unset_keyword())
}

//! Encodes updates to the selected mailbox as untagged responses.

use imap_wire::response::Condition;
use imap_wire::response::{self, Expunged, FetchWriter, ResponseCode, Status};
use imap_wire::types::{FlagRef, SeqNum};
use mailstore::flags::{FlagBits, Keyword, SystemFlag};
use mailstore::mailbox::Mailbox;
use mailstore::message::MessageState;
use mailstore::rights::Rights;
use mailstore::{Uid, UidSet};

use super::Enabled;
use super::selected::{Access, ExpungedRun, Report};
use crate::convert;

/// Maps flag bits to their names in responses.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlagNames<'a> {
    pub(crate) keywords: &'a [Keyword],
    /// `None` if `\Recent` is not reported to this client.
    pub(crate) recent: Option<&'a UidSet>,
}

impl<'a> FlagNames<'a> {
    /// Lists the flags of one message.
    pub(crate) fn of(self, state: &MessageState) -> impl Iterator<Item = FlagRef<'a>> + use<'a> {
        let is_recent = self.recent.is_some_and(|recent| recent.contains(state.uid));
        let recent = is_recent.then_some(FlagRef::Recent);
        named(state.flags, self.keywords).chain(recent)
    }
}

/// Lists flags by name.
fn named(flags: FlagBits, keywords: &[Keyword]) -> impl Iterator<Item = FlagRef<'_>> {
    let system = flags.system_flags().map(convert::wire_system_flag);
    let names = flags.keyword_indexes().filter_map(|index| keywords.get(index));
    system.chain(names.map(|keyword| FlagRef::Keyword(keyword.as_str())))
}

/// Appends a report: expunges first, then new messages, then flags by the new sequence numbers.
pub(crate) fn encode(
    report: &Report,
    names: FlagNames<'_>,
    access: Access,
    enabled: Enabled,
    out: &mut Vec<u8>,
) {
    encode_gone(&report.gone, enabled, out);
    if let Some(count) = report.exists {
        response::exists(out, count);
    }
    // RFC 3501 §7.3.2: sent whenever the count changes. Removed by RFC 9051 appendix E.
    if !enabled.rev2
        && let Some(count) = report.recent
    {
        response::recent(out, count);
    }
    if report.keywords {
        // The flags of the other messages are not at hand. At the limit, STORE says so.
        encode_flag_list(names.keywords, access, false, out);
    }
    for (number, state) in &report.flags {
        encode_state(*number, state, names, enabled, out);
    }
}

/// Appends EXPUNGE responses in descending order, so that no number shifts before it is sent, or VANISHED
/// (RFC 7162 §3.2.10, RFC 9586 §3).
fn encode_gone(gone: &[ExpungedRun], enabled: Enabled, out: &mut Vec<u8>) {
    if enabled.qresync || enabled.uid_only {
        let uids = gone.iter().map(|run| convert::number(run.first)..=convert::number(run.last));
        response::vanished(out, Expunged::Now, uids);
        return;
    }
    for run in gone.iter().rev() {
        for number in (run.number..run.number + run.count()).rev() {
            if let Some(number) = convert::wire_seq(number) {
                response::expunge(out, number);
            }
        }
    }
}

/// Appends FLAGS and PERMANENTFLAGS (RFC 3501 §7.1, §7.2.6). `\*` is included while the keyword limit allows one more
/// (RFC 9051 §7.1).
pub(crate) fn encode_flag_list(keywords: &[Keyword], access: Access, is_at_limit: bool, out: &mut Vec<u8>) {
    let all = SystemFlag::ALL.into_iter().map(convert::wire_system_flag);
    let keywords = keywords.iter().map(|keyword| FlagRef::Keyword(keyword.as_str()));
    let mut flags: Vec<FlagRef<'_>> = all.chain(keywords).collect();
    response::flags(out, flags.iter().copied());
    let may_create = match access {
        Access::ReadWrite => true,
        Access::ReadOnly => {
            flags.clear();
            false
        }
        // RFC 4314 §5.1.1.
        Access::Granted(rights) => {
            flags.retain(|flag| match flag {
                FlagRef::Seen => rights.contains(Rights::SEEN),
                FlagRef::Deleted => rights.contains(Rights::DELETE_MESSAGES),
                _ => rights.contains(Rights::WRITE),
            });
            rights.contains(Rights::WRITE)
        }
    };
    if may_create && !is_at_limit {
        flags.push(FlagRef::NewKeywords);
    }
    let status = Status {
        tag: None,
        condition: Condition::Ok,
        code: Some(ResponseCode::PermanentFlags(&flags)),
        text: "Flags that can be changed",
    };
    status.encode(out);
}

/// Appends a FETCH response with a message's flags. It includes the UID with CONDSTORE, NOTIFY or IMAP4rev2
/// (RFC 7162 §3.2.4, RFC 5465 §5.1, RFC 9051 §7.5.2), and MODSEQ with CONDSTORE (RFC 7162 §3.2).
pub(crate) fn encode_state(
    number: u32,
    state: &MessageState,
    names: FlagNames<'_>,
    enabled: Enabled,
    out: &mut Vec<u8>,
) {
    let Some(number) = convert::wire_seq(number) else {
        return;
    };
    let mut writer = begin_fetch(number, state.uid, enabled, out);
    if enabled.reports_uids() && !enabled.uid_only {
        writer.uid(out, convert::wire_uid(state.uid));
    }
    writer.flags(out, names.of(state));
    if enabled.condstore {
        writer.mod_seq(out, convert::wire_modseq(state.modseq));
    }
    writer.end(out);
}

/// Starts a FETCH response, or UIDFETCH with UIDONLY (RFC 9586 §3).
pub(crate) fn begin_fetch(number: SeqNum, uid: Uid, enabled: Enabled, out: &mut Vec<u8>) -> FetchWriter {
    if enabled.uid_only {
        FetchWriter::begin_uid(out, convert::wire_uid(uid))
    } else {
        FetchWriter::begin(out, number)
    }
}

/// Returns the names for a mailbox's flags. IMAP4rev2 has no `\Recent` (RFC 9051 appendix E).
pub(crate) fn flag_names<'a>(mailbox: &'a Mailbox, recent: &'a UidSet, enabled: Enabled) -> FlagNames<'a> {
    FlagNames { keywords: &mailbox.keywords, recent: (!enabled.rev2).then_some(recent) }
}

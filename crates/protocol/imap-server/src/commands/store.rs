//! STORE (RFC 3501 §6.4.6), with UNCHANGEDSINCE (RFC 7162 §3.1.3).

mod commit;

use std::sync::Arc;

use imap_wire::command::{Addressing, Store};
use imap_wire::response::ResponseCode;
use mailstore::Uid;
use mailstore::flags::{FlagBits, FlagOperation, NamedFlags};
use mailstore::mailbox::Mailbox;
use mailstore::message::MessageState;
use mailstore::reply::Stored;

use super::limit::Cut;
use crate::completion::{Code, CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::convert;
use crate::session::report;
use commit::Before;

pub(super) use commit::Outcomes;

pub(super) async fn store(connection: &mut Connection, store: Store) -> CommandResult {
    let mut outcomes = match connection.pipeline.stores.take() {
        Some(outcomes) => outcomes,
        None => Box::new(commit::commit(connection, &store).await?),
    };
    let (result, cut) = outcomes.queue.pop_front().expect("invariant: the current command has an outcome");
    let completion = match &result {
        Ok(stored) => respond(connection, &store, stored, &outcomes.before).await,
        Err(error) => Err(error.clone().into()),
    };
    if !outcomes.queue.is_empty() {
        if let Ok(stored) = &result {
            outcomes.before.advance(stored);
        }
        connection.pipeline.stores = Some(outcomes);
    } else if let Ok(stored) = &result {
        // Updating a view that is still referenced would copy it.
        drop(outcomes);
        let account = connection.store()?.account();
        let mailbox = connection.selected()?.mailbox;
        connection.services.views.apply_stored(account, mailbox, stored);
    }
    Ok(Cut::report(cut, connection, completion?))
}

/// Sends the untagged responses to a committed STORE.
async fn respond(
    connection: &mut Connection,
    store: &Store,
    stored: &Stored,
    before: &Before,
) -> CommandResult {
    connection.selected_mut()?.resume_point.record_commit(stored);
    let flags = convert::named_flags(&store.flags);
    let mailbox = current_keywords(connection, before, &flags, stored).await?;
    let operation = convert::flag_operation(store.action);
    let change = Change { operation, named: named_bits(&flags, &mailbox), before };
    report(connection, store, &mailbox, stored, &change).await?;
    connection.selected_mut()?.record_own_change(stored);
    build_completion(connection, store, stored)
}

/// Returns the mailbox with every keyword that the responses will use. New keywords are first announced in FLAGS.
async fn current_keywords(
    connection: &mut Connection,
    before: &Before,
    named: &NamedFlags,
    stored: &Stored,
) -> Result<Arc<Mailbox>, Failure> {
    // This command or any change since `before` may have added a keyword, or given it the place of an unused one.
    let known = &before.view.mailbox().keywords;
    let is_next = stored.previous == before.modseq && !before.view.mailbox().is_virtual;
    let newest =
        if is_next { stored.modseq.0 } else { before.modseq.0 + u64::from(!stored.changed.is_empty()) };
    let names_new = named.keywords.iter().any(|keyword| !known.contains(keyword));
    let is_uncertain = |state: &MessageState| {
        state.flags.keyword_indexes().next().is_some()
            && (names_new || state.modseq.max(stored.modseq).0 > newest)
    };
    if !stored.states.iter().any(is_uncertain) {
        return Ok(Arc::clone(before.view.mailbox()));
    }
    let store = connection.store()?;
    let mailbox = connection.selected()?.mailbox;
    let snapshot = connection.services.views.refresh(&store, mailbox).await?;
    let selected = connection.selected_mut()?;
    let access = selected.access;
    if selected.record_keywords(&snapshot.mailbox().keywords) {
        report::encode_flag_list(
            &snapshot.mailbox().keywords,
            access,
            snapshot.is_at_keyword_limit(),
            connection.out(),
        );
    }
    Ok(Arc::clone(snapshot.mailbox()))
}

/// The requested change, used to check whether a message ended up as expected.
struct Change<'a> {
    operation: FlagOperation,
    named: FlagBits,
    before: &'a Before,
}

/// Reports the new flags. With `.SILENT`, reports only what the client cannot infer: MODSEQs, and flags that another
/// session changed between the sync and the commit (RFC 7162 §3.1.3). Flags that were just reported are repeated too, because
/// a client has applied its change when it sent the command, and has then overwritten it.
async fn report(
    connection: &mut Connection,
    store: &Store,
    mailbox: &Mailbox,
    stored: &Stored,
    change: &Change<'_>,
) -> Result<(), Failure> {
    let enabled = connection.session.enabled;
    let selected = connection.selected()?;
    let sequence = Arc::clone(selected.sequence());
    let recent = selected.recent().clone();
    let just_reported = selected.just_reported.clone();
    let names = report::flag_names(mailbox, &recent, enabled);
    // RFC 7162 §3.2.4. RFC 9051 §7.5.2: after `.SILENT` the response is unsolicited.
    let is_unsolicited = store.silent && enabled.rev2;
    let with_uid =
        (store.addressing == Addressing::Uid || enabled.condstore || is_unsolicited) && !enabled.uid_only;
    let mut walk = sequence.walk();
    for state in &stored.states {
        let Some(number) = walk.number(state.uid).and_then(convert::wire_seq) else {
            continue;
        };
        let is_changed = stored.changed.contains(state.uid);
        let flags =
            !store.silent || !change.explains(state) || (is_changed && just_reported.contains(state.uid));
        // RFC 7162 §3.1.3: a conditional STORE always reports the MODSEQ.
        let modseq = enabled.condstore && (flags || is_changed || store.unchanged_since.is_some());
        if !flags && !modseq {
            continue;
        }
        let out = connection.out();
        let mut writer = report::begin_fetch(number, state.uid, enabled, out);
        if with_uid {
            writer.uid(out, convert::wire_uid(state.uid));
        }
        if flags {
            writer.flags(out, names.of(state));
        }
        if modseq {
            writer.mod_seq(out, convert::wire_modseq(state.modseq));
        }
        writer.end(out);
        connection.client.transport.checkpoint().await?;
    }
    Ok(())
}

impl Change<'_> {
    /// Returns whether the client can infer these flags from the previous ones and its request.
    fn explains(&self, state: &MessageState) -> bool {
        let Some(before) = self.before.flags(state.uid) else {
            return false;
        };
        let expected = match self.operation {
            FlagOperation::Replace => self.named,
            FlagOperation::Add => before.with(self.named),
            FlagOperation::Remove => before.without(self.named),
            FlagOperation::ReplaceWithin(rights) => {
                before.without(rights.changeable_flags()).with(self.named)
            }
        };
        expected == state.flags
    }
}

fn named_bits(flags: &NamedFlags, mailbox: &Mailbox) -> FlagBits {
    let index = |keyword| mailbox.keywords.iter().position(|known| known == keyword);
    let keywords = flags.keywords.iter().filter_map(index);
    keywords.fold(flags.system, |bits, index| bits.with(FlagBits::keyword(index)))
}

fn build_completion(connection: &Connection, store: &Store, stored: &Stored) -> CommandResult {
    let selected = connection.selected()?;
    let completion = Completion::ok("Stored");
    if !stored.modified.is_empty() {
        // RFC 7162 §3.1.3: the messages that failed the test, numbered as the command was.
        let set = match store.addressing {
            Addressing::Uid => convert::wire_ranges(&stored.modified).collect(),
            Addressing::Sequence => {
                let number = |uid: Uid| selected.sequence().number(uid);
                let numbers = stored.modified.iter().filter_map(number);
                imap_wire::response::ranges(numbers.filter_map(std::num::NonZeroU32::new)).collect()
            }
        };
        return Ok(completion.with(Code::Modified(set)));
    }
    let by_number = store.addressing == Addressing::Sequence;
    if by_number && !stored.missing.is_empty() {
        // RFC 5530 §3: some messages were expunged without the client knowing yet; the others were updated.
        return Ok(completion.with_plain(ResponseCode::ExpungeIssued));
    }
    Ok(completion)
}

//! FILTER: runs Sieve scripts on messages already in a mailbox (draft-bosch-imap-filter-sieve).

use std::sync::Arc;
use std::time::Duration;

use imap_wire::command::{Addressing, Filter as Filtering, FilterScripts};
use imap_wire::response::{self, Filtered, ResponseCode};
use imap_wire::types::Tag;
use mailstore::filter::{FilterProgram, FilterResult, FilterSelection};
use mailstore::script::ScriptName;
use mailstore::search::SearchProgram;
use mailstore::{Uid, UidSet};

use super::limit::{self, Cut};
use super::search;
use crate::completion::{CommandResult, Completion, Failure};
use crate::connection::Connection;
use crate::convert;
use crate::session::results;
use crate::session::selected::Expunges;

pub(super) async fn filter(connection: &mut Connection, tag: &Tag, filtering: Filtering) -> CommandResult {
    connection.writable()?;
    let Filtering { scripts, mut search } = filtering;
    let store = connection.store()?;
    if !store.is_own() {
        // Scripts send and file as the owner of the mailbox.
        let text = "Scripts run in your own mailboxes only";
        return Ok(Completion::no(ResponseCode::NoPerm, text));
    }
    let scripts = named(scripts)?;
    search::prepare(connection, &mut search, &[]).await?;
    // As for SEARCH: numbers in the keys must mean what the client meant.
    connection.sync(Expunges::Held).await?;
    let key = search::compile(connection, &search)?;
    let mut within = search::searched(&key, connection.selected()?.sequence().uids());
    let cut = limit::cut(connection, &mut within);
    let program = SearchProgram {
        key,
        comparator: connection.session.collation.comparator,
        within,
        order: Vec::new(),
        relevancy: false,
    };
    let mailbox = connection.selected()?.mailbox;
    let found = connection.in_progress(store.search(mailbox, &program)).await??;
    let uids = found.uids.intersection(&program.within);
    let completion = search::build_completion(connection, &program.within, uids.len(), "Filtered").await?;
    let mut program = FilterProgram { filter: scripts, mailbox, uids, spent: Duration::ZERO };
    loop {
        let result = connection.commit_in_progress(store.filter(&program)).await??;
        if let Some(diagnostics) = &result.diagnostics {
            if program.spent.is_zero() {
                // §3.4: it means that no message was touched.
                response::filter_errors(connection.out(), tag, diagnostics);
            }
            return Ok(Completion::no(ResponseCode::Cannot, "The script has errors"));
        }
        report(connection, tag, search.addressing, &result).await?;
        let Some(last) = result.stopped_at else {
            return Ok(Cut::report(cut, connection, completion));
        };
        program.uids = program.uids.difference(&UidSet::range(Uid::MIN, last));
        program.spent = result.spent;
    }
}

/// Converts the script selection to the storage's type.
fn named(scripts: FilterScripts) -> Result<FilterSelection, Failure> {
    let name = |name: &str| {
        let name = ScriptName::parse(name);
        name.ok_or_else(|| Completion::no(ResponseCode::NonExistent, "No such script"))
    };
    Ok(match scripts {
        FilterScripts::Delivery => FilterSelection::Delivery,
        FilterScripts::Personal(script) => FilterSelection::Personal(name(&script)?),
        FilterScripts::Global(script) => FilterSelection::Global(name(&script)?),
        FilterScripts::Script(script) => FilterSelection::Script(script.into()),
    })
}

/// Sends mailbox updates, then the per-message results. Flushes immediately, as a keepalive.
async fn report(
    connection: &mut Connection,
    tag: &Tag,
    addressing: Addressing,
    result: &FilterResult,
) -> Result<(), Failure> {
    connection.sync(Expunges::Held).await?;
    let sequence = Arc::clone(connection.selected()?.sequence());
    // RFC 9586 §3: responses must not use sequence numbers.
    let numbering = if connection.session.enabled.uid_only { Addressing::Uid } else { Addressing::Sequence };
    for message in &result.filtered {
        let Some(number) = results::number(message.uid, &sequence, numbering) else {
            continue;
        };
        let filtered = Filtered {
            number,
            tag,
            uid: (addressing == Addressing::Uid).then(|| convert::number(message.uid)),
            errors: message.fault.as_deref(),
        };
        filtered.encode(connection.out());
        connection.client.transport.checkpoint().await?;
    }
    connection.client.transport.flush().await?;
    Ok(())
}

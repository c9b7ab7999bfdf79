//! THREAD (RFC 5256 §3, draft-ietf-morg-inthread §4).

use std::num::NonZeroU32;
use std::sync::Arc;

use imap_wire::command::Thread;
use imap_wire::response::{self, ThreadMember};
use mailstore::search::ThreadProgram;

use super::{limit, search};
use crate::completion::CommandResult;
use crate::connection::Connection;
use crate::convert;
use crate::session::results;
use crate::session::selected::Expunges;

pub(super) async fn thread(connection: &mut Connection, mut thread: Thread) -> CommandResult {
    search::prepare(connection, &mut thread.search, &[]).await?;
    // As for SEARCH: numbers in the keys must mean what the client meant.
    connection.sync(Expunges::Held).await?;
    let key = search::compile(connection, &thread.search)?;
    let within = search::searched(&key, connection.selected()?.sequence().uids());
    limit::check_whole(connection, &within)?;
    let program = ThreadProgram {
        algorithm: convert::thread_algorithm(thread.algorithm),
        key,
        comparator: connection.session.collation.comparator,
        within,
    };
    let store = connection.store()?;
    let mailbox = connection.selected()?.mailbox;
    let threads = connection.in_progress(store.threads(mailbox, &program)).await??;
    let matches = threads.iter().filter(|member| member.uid.is_some()).count() as u64;
    let completion = search::build_completion(connection, &program.within, matches, "Threaded").await?;
    let sequence = Arc::clone(connection.selected()?.sequence());
    let number = |uid| -> Option<NonZeroU32> { results::number(uid, &sequence, thread.search.addressing) };
    let members = threads
        .iter()
        .map(|member| ThreadMember { number: member.uid.and_then(number), depth: member.depth });
    let members: Vec<ThreadMember> = members.collect();
    response::thread(connection.out(), &members);
    Ok(completion)
}

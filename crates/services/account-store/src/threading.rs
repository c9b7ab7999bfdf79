//! Reads the headers by which new replies join a thread; see [`mailstore::threading`].

use std::collections::BTreeSet;

use consensus::CallCost;
use mail_message::SummaryRef;
use mailstore::command::{Entry, Subject};
use mailstore::emails::State;
use mailstore::message::{EmailId, ThreadId};
use mailstore::threading::{ANCESTORS_MAX, Lineage};
use mailstore::{GroupId, StoreError};
use mailstore_engine::read;

use crate::content::GroupContent;
use crate::owner::Owner;
use crate::store::AccountStore;

/// How much of a subject is compared. Summaries, and some programs, cut long ones.
const TOPIC_CHARS: usize = 40;

impl AccountStore {
    /// Adds the lineages of an entry's new messages to its policy, if the account uses JMAP.
    pub(crate) async fn add_lineages(&self, group: GroupId, entry: &mut Entry) -> Result<(), StoreError> {
        let (Subject::Account(account), Some(policy)) = (&entry.subject, &mut entry.policy) else {
            return Ok(());
        };
        let mut arrivals = entry.command.arrivals();
        if arrivals.is_empty() {
            return Ok(());
        }
        let index = self
            .query_local(CallCost::Short, group, entry.subject.clone(), |rows| Ok(read::email_index(rows)?));
        // The proposal reports why the account cannot be read.
        if !index.await.is_ok_and(|index| index.version != State::default()) {
            return Ok(());
        }
        let mut seen = BTreeSet::new();
        arrivals.retain(|message| seen.insert(message.email_id));
        for message in arrivals {
            let blob = message.blob;
            let summary =
                match entry.inline_blobs.iter().find(|inline| inline.blob == blob) {
                    Some(inline) => inline.summary.clone(),
                    None => {
                        Box::pin(self.with_content(
                            Owner { group, account: *account },
                            move |content: &GroupContent| content.current_summary(blob),
                        ))
                        .await?
                    }
                };
            policy.lineages.extend(lineage(message.email_id, &summary));
        }
        Ok(())
    }
}

/// Returns `None` unless the message is a reply, or sets the topic of its thread.
fn lineage(email: EmailId, summary: &[u8]) -> Option<Lineage> {
    let summary = SummaryRef::parse(summary).ok()?;
    let keys = summary.thread_keys();
    let topic = if keys.first().is_some() { topic(summary.sort_keys().base_subject) } else { None };
    let mut ancestors: Vec<_> = keys.valid_ancestors().collect();
    ancestors.extend(keys.in_reply_to().filter(|id| id.contains(&b'@') && !ancestors.contains(id)));
    let named = |id| ThreadId::of(Some(id), email);
    (!ancestors.is_empty() || topic.is_some()).then(|| Lineage {
        topic,
        email,
        thread: ThreadId::of(keys.first(), email),
        own: keys.message_id().filter(|id| id.contains(&b'@')).map(named),
        ancestors: ancestors.into_iter().rev().take(ANCESTORS_MAX).map(named).collect(),
    })
}

/// Hashes the letters and digits of a base subject (RFC 5256 §2.1), without what other languages and gateways add.
fn topic(base_subject: &[u8]) -> Option<ThreadId> {
    let tagged = String::from_utf8_lossy(base_subject);
    let subject: String =
        tagged.split('[').map(|part| part.split_once(']').map_or(part, |(_, rest)| rest)).collect();
    let rest = std::iter::successors(Some(&*subject), |text| without_prefix(text.trim_start())).last()?;
    let letters: String =
        rest.chars().filter(|character| character.is_alphanumeric()).take(TOPIC_CHARS).collect();
    (!letters.is_empty()).then(|| ThreadId([0; 12]).about(letters.as_bytes()))
}

fn without_prefix(text: &str) -> Option<&str> {
    if let Some(marked) = text.strip_prefix("**") {
        return Some(marked.trim_start_matches('*').split_once('*')?.1.trim_start_matches('*'));
    }
    // The colon in a time of day ends no prefix.
    let (prefix, rest) = text.split_once(':')?;
    (!prefix.ends_with(|last: char| last.is_ascii_digit())).then_some(rest)
}

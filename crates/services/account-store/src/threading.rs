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
use topology::FeatureLevel;

use crate::content::GroupContent;
use crate::store::AccountStore;

impl AccountStore {
    /// Adds the lineages of an entry's new messages to its policy, if the account uses JMAP.
    pub(crate) async fn add_lineages(&self, group: GroupId, entry: &mut Entry) -> Result<(), StoreError> {
        let (Subject::Account(account), Some(policy)) = (&entry.subject, &mut entry.policy) else {
            return Ok(());
        };
        let mut arrivals = entry.command.arrivals();
        if arrivals.is_empty() || self.feature_level() < FeatureLevel::EMAIL_EDITS {
            return Ok(());
        }
        let index = self.query_local(CallCost::Short, group, entry.subject.clone(), |rows| {
            Ok(read::email_index(rows)?)
        });
        // The proposal reports why the account cannot be read.
        if !index.await.is_ok_and(|index| index.version != State::default()) {
            return Ok(());
        }
        let mut seen = BTreeSet::new();
        arrivals.retain(|message| seen.insert(message.email_id));
        for message in arrivals {
            let blob = message.blob;
            let summary = match entry.inline_blobs.iter().find(|inline| inline.blob == blob) {
                Some(inline) => inline.summary.clone(),
                None => {
                    Box::pin(
                        self.with_content((group, *account), move |content: &GroupContent| {
                            content.current_summary(blob)
                        }),
                    )
                    .await?
                }
            };
            policy.lineages.extend(lineage(message.email_id, &summary));
        }
        Ok(())
    }
}

/// Returns `None` unless the message is a reply.
fn lineage(email: EmailId, summary: &[u8]) -> Option<Lineage> {
    let keys = SummaryRef::parse(summary).ok()?.thread_keys();
    let mut ancestors = Vec::from_iter(keys.valid_ancestors());
    ancestors.extend(
        keys.in_reply_to()
            .filter(|id| id.contains(&b'@') && !ancestors.contains(id)),
    );
    let named = |id| ThreadId::of(Some(id), email);
    (!ancestors.is_empty()).then(|| Lineage {
        email,
        thread: ThreadId::of(keys.first(), email),
        own: keys.message_id().filter(|id| id.contains(&b'@')).map(named),
        ancestors: ancestors
            .into_iter()
            .rev()
            .take(ANCESTORS_MAX)
            .map(named)
            .collect(),
    })
}

//! Calls that go to all nodes or all groups, and combine their responses.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::StreamExt;
use mailstore::ids::{SLOT_COUNT, SessionId};
use mailstore::ports::{AccountPage, AccountSelector, BoxStream, NodeStatus, SessionInfo, TextIndexStatus};
use mailstore::query::AccountInfo;
use mailstore::{AccountId, GroupId, Slot, StoreError};

use crate::listing::Listing;
use crate::retry::is_no_response;
use crate::router::Router;

/// The fewest slots that a page of accounts lists at once.
const LISTED_SLOTS_MIN: usize = 128;
const PARTLY_KICKED: &str =
    "sessions were ended only on the nodes that responded, so repeat the command once the account is served";

/// What a kick has achieved on the storage nodes.
#[derive(Debug, PartialEq, Eq)]
#[must_use]
pub struct Kicked {
    /// The number of sessions that it has ended.
    pub count: u64,
    /// Set if a node that did not respond may have another one.
    pub doubt: Option<StoreError>,
}

impl Kicked {
    /// Returns the number of ended sessions.
    ///
    /// # Errors
    /// If some may be left.
    pub fn complete(self) -> Result<u64, StoreError> {
        self.doubt.map_or(Ok(self.count), Err)
    }
}

fn account_listing() -> Listing<AccountInfo, AccountId> {
    Listing {
        subject: "accounts",
        concurrency: 1,
        position: |info: &AccountInfo| (info.account.id.slot(), info.account.id),
        list: Arc::new(|node, group| Box::pin(async move { node.accounts(group).await })),
    }
}

/// Orders slots by their lowest bits. A new cluster deals its slots out in turn, so with 2, 4, 8 or 16 groups, and so on, those of one
/// group are adjacent, and a page needs few groups.
fn slot_rank(slot: Slot) -> u16 {
    slot.0.reverse_bits()
}

impl Router {
    /// Lists all accounts and team addresses. An unavailable group yields an error, and the others follow.
    pub fn accounts_and_teams(&self) -> BoxStream<Result<AccountInfo, StoreError>> {
        self.list_groups(account_listing())
    }

    /// Returns a page of all accounts, without team addresses, after an error for each unavailable group that it covers.
    ///
    /// The order depends only on the IDs, so an account that moves to another group between two pages is listed once.
    pub async fn site_page(&self, page: AccountPage) -> Vec<Result<AccountInfo, StoreError>> {
        let position = |id: AccountId| (slot_rank(id.slot()), id);
        let after = page.after.map(position);
        let limit = page.limit.and_then(|limit| usize::try_from(limit).ok());
        let limit = limit.unwrap_or(usize::MAX);
        let mut left: Vec<_> = (0..SLOT_COUNT).map(Slot).collect();
        left.retain(|slot| after.is_none_or(|(first, _)| slot_rank(*slot) >= first));
        left.sort_by_key(|slot| slot_rank(*slot));
        let owners = self.slots();
        let mut listed = Vec::new();
        let mut found = BTreeMap::new();
        while !left.is_empty() && found.len() < limit {
            // A group lists all its accounts, so the following slots of the same groups cost nothing more.
            let first = left.iter().take(LISTED_SLOTS_MIN);
            let groups: BTreeSet<_> = first.map(|slot| owners.group_of(*slot)).collect();
            let end = left.iter().position(|slot| !groups.contains(&owners.group_of(*slot)));
            let end = end.unwrap_or(left.len());
            let slots: BTreeSet<_> = left.drain(..end).collect();
            let mut accounts = self.list_slots(account_listing(), slots.clone());
            while let Some(next) = accounts.next().await {
                match next {
                    Ok(info) => {
                        let id = info.account.id;
                        if !info.account.is_team() && slots.contains(&id.slot()) && Some(position(id)) > after
                        {
                            found.insert(position(id), info);
                        }
                    }
                    Err(error) => listed.push(Err(error)),
                }
                if found.len() > limit {
                    found.pop_last();
                }
            }
        }
        listed.extend(found.into_values().map(Ok));
        listed
    }

    /// Lists the sessions of one account or of all, on the nodes that respond.
    ///
    /// # Errors
    /// If no node responds.
    pub async fn list_sessions(
        &self,
        account: Option<&AccountSelector>,
    ) -> Result<Vec<SessionInfo>, StoreError> {
        let account = match account {
            Some(selector) => Some(self.select(selector).await?),
            None => None,
        };
        let lists = self.at_serving_nodes(|node| async move { node.sessions(account).await }).await;
        let lists = NodeResponses::of(lists, "failed to list sessions on a storage node").partial()?;
        Ok(lists.into_iter().flatten().collect())
    }

    /// Ends one session of an account or all of them, on the nodes that respond.
    pub async fn kick_at_nodes(&self, account: AccountId, session: Option<SessionId>) -> Kicked {
        // A session may be registered on a former leader.
        let ended = self.at_serving_nodes(|node| async move { node.kick(account, session).await }).await;
        let ended = NodeResponses::of(ended, "failed to end sessions on a storage node");
        let count = ended.answers.iter().sum();
        let doubt = match session {
            Some(_) if count > 0 => None,
            _ => ended.all(PARTLY_KICKED).err(),
        };
        Kicked { count, doubt }
    }

    /// Lists the full-text indexes of the nodes that respond.
    ///
    /// # Errors
    /// If no node responds.
    pub async fn list_text_indexes(
        &self,
        group: Option<GroupId>,
    ) -> Result<Vec<TextIndexStatus>, StoreError> {
        let lists = self.at_serving_nodes(|node| async move { node.text_index_status(group).await }).await;
        let lists =
            NodeResponses::of(lists, "failed to get full-text index status from a storage node").partial()?;
        Ok(lists.into_iter().flatten().collect())
    }

    /// Rebuilds a group's full-text index on one node or on all of its nodes, and returns where that has begun.
    ///
    /// # Errors
    /// If one of them does not respond.
    pub async fn rebuild_text_index(
        &self,
        group: GroupId,
        node: Option<&str>,
    ) -> Result<Vec<String>, StoreError> {
        let mut names = self.candidates(group);
        names.retain(|name| node.is_none_or(|node| node == name));
        names.sort_unstable();
        let begun = self.at_nodes(names, |node| async move { node.rebuild_text_index(group).await });
        let begun = begun.await.into_iter();
        let begun = begun.map(|(name, begun)| (name.clone(), begun.map(|begun| begun.then_some(name))));
        let log_message = "failed to start the full-text index rebuild on a storage node";
        let begun = NodeResponses::of(begun.collect(), log_message)
            .all("the rebuild began only on the nodes that responded")?;
        Ok(begun.into_iter().flatten().collect())
    }

    /// Returns the status of the nodes that respond.
    ///
    /// # Errors
    /// If no node responds.
    pub async fn node_statuses(&self) -> Result<Vec<NodeStatus>, StoreError> {
        let statuses = self.at_every_node(|node| async move { node.node_status().await }).await;
        NodeResponses::of(statuses, "failed to get status from a storage node").partial()
    }
}

/// The responses of several nodes to one call.
struct NodeResponses<T> {
    answers: Vec<T>,
    failures: Vec<(String, StoreError)>,
}

impl<T> NodeResponses<T> {
    fn of(results: Vec<(String, Result<T, StoreError>)>, log_message: &'static str) -> Self {
        let mut answers = Vec::new();
        let mut failures = Vec::new();
        for (name, result) in results {
            match result {
                Ok(answer) => answers.push(answer),
                Err(error) => {
                    tracing::warn!(node = name, %error, "{log_message}");
                    failures.push((name, error));
                }
            }
        }
        Self { answers, failures }
    }

    /// Returns the responses if every node gave one. Otherwise the error names the other nodes and states the consequence.
    fn all(self, consequence: &str) -> Result<Vec<T>, StoreError> {
        if self.failures.is_empty() && !self.answers.is_empty() {
            return Ok(self.answers);
        }
        let mut causes = Vec::new();
        for (node, error) in self.failures {
            causes.push(match error {
                _ if is_no_response(&error) => format!("no response from {node}"),
                StoreError::Unavailable(cause) => format!("{cause} ({node})"),
                error => return Err(error),
            });
        }
        if causes.is_empty() {
            Err(StoreError::unavailable("no storage node is known"))
        } else {
            Err(StoreError::Unavailable(format!("{consequence}: {}", causes.join(", ")).into()))
        }
    }

    /// Returns the responses of the nodes that are up, for lists that must work during an outage. The caller has to report the
    /// other nodes.
    fn partial(self) -> Result<Vec<T>, StoreError> {
        if self.answers.is_empty() { self.all("no storage node is available") } else { Ok(self.answers) }
    }
}

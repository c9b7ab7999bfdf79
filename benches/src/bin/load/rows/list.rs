//! Benchmarks that list all mailboxes of an account.

use anyhow::ensure;
use tokio::task::JoinSet;

use crate::imap::Imap;
use crate::message::message;
use crate::rows::Runs;
use crate::target::Target;

const PREFIX: &str = "load-list-";
/// Number of mailboxes per branch of the tree, including its root.
const BRANCH: usize = 100;

/// The kind of listing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listing {
    /// All names.
    All,
    /// Subscribed names.
    Subscribed,
    /// All names with their message counts (RFC 5819).
    Counted,
}

impl Listing {
    fn command(self) -> &'static str {
        match self {
            Self::All => "LIST \"\" \"*\"",
            Self::Subscribed => "LSUB \"\" \"*\"",
            Self::Counted => "LIST \"\" \"*\" RETURN (STATUS (MESSAGES UNSEEN))",
        }
    }
}

/// Uses the last account, so that the other rows run on an account with few mailboxes.
pub async fn list(runs: &mut Runs<'_>, count: usize, listing: Listing) -> anyhow::Result<()> {
    let mut client = runs.target.session(last(runs.target)).await?;
    let made = complete(runs.target, &mut client, count).await?;
    for _ in 0..runs.count() {
        let counts = runs.time(client.command(listing.command())).await?;
        let expected = match listing {
            Listing::All | Listing::Counted => count,
            // Servers differ in whether the default mailboxes are subscribed.
            Listing::Subscribed => counts.listed.clamp(made, count),
        };
        ensure!(counts.listed == expected, "{} of {expected} mailboxes were listed", counts.listed);
        ensure!(
            listing != Listing::Counted || counts.statuses >= made,
            "{} of {made} mailboxes were counted",
            counts.statuses
        );
    }
    client.logout().await
}

/// Returns the number of the last account.
fn last(target: &Target) -> usize {
    target.arguments.accounts.max(1) - 1
}

/// Creates mailboxes until the account has `count`. Returns the number of generated mailboxes.
async fn complete(target: &Target, client: &mut Imap, count: usize) -> anyhow::Result<usize> {
    let all = client.command(Listing::All.command()).await?.listed;
    let made = client.command(&format!("LIST \"\" \"{PREFIX}*\"")).await?.listed;
    ensure!(all <= count, "the account already has {all} mailboxes");
    let names: Vec<String> = (made..made + count - all).map(name).collect();
    let mut making = JoinSet::new();
    // One session per branch: their fsyncs overlap, and each parent is created before its children.
    for branch in names.chunk_by(|one, other| root(one) == root(other)) {
        making.spawn(make(target.clone(), branch.to_vec()));
    }
    while let Some(done) = making.join_next().await {
        done??;
    }
    Ok(made + names.len())
}

/// Creates mailboxes, subscribes to them and appends one message to each.
async fn make(target: Target, names: Vec<String>) -> anyhow::Result<()> {
    let mut client = target.session(last(&target)).await?;
    for verb in ["CREATE", "SUBSCRIBE"] {
        let commands: Vec<Vec<u8>> = names.iter().map(|name| format!("{verb} {name}").into_bytes()).collect();
        client.pipeline(commands.into_iter()).await?;
    }
    for (number, name) in names.iter().enumerate() {
        client.append(name, &message(0, number, 0)).await?;
    }
    client.logout().await
}

/// Returns the name of a mailbox; the first of each branch is its root.
fn name(number: usize) -> String {
    let branch = format!("{PREFIX}{:03}", number / BRANCH);
    match number % BRANCH {
        0 => branch,
        leaf => format!("{branch}/{leaf:02}"),
    }
}

/// Returns the root of a mailbox's branch.
fn root(name: &str) -> Option<&str> {
    name.split('/').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn branch_starts_with_its_root() {
        let names = [0, 1, 99, 100].map(name);
        let expected = ["load-list-000", "load-list-000/01", "load-list-000/99", "load-list-001"];
        assert_eq!(names, expected);
    }
}

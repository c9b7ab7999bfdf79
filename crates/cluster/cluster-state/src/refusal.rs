//! Why a change of the cluster is refused.

use mailstore::GroupId;

/// A change that is unsafe now. Nodes and lists of groups are given as they are printed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Refusal {
    /// A process with an empty disk has asked to replace a node that responds.
    #[error("{node} is still running with its data, so this is a second process with its name")]
    StillRuns {
        /// The node.
        node: String,
    },
    /// Too few up-to-date voters would remain.
    #[error(
        "{groups} would have no quorum of up-to-date voters: {causes}; nothing was changed. Retry once `facteur cluster \
         status` no longer reports this, or use --force"
    )]
    QuorumAtRisk {
        /// The affected groups.
        groups: String,
        /// The voters that do not count, each with the reason.
        causes: String,
    },
    /// No replica would remain.
    #[error(
        "{node} has the last copy of {groups}; nothing was changed. Move it to another active node first (`facteur node \
         add`), or use --force"
    )]
    LastCopy {
        /// The node that would be removed.
        node: String,
        /// The affected groups.
        groups: String,
    },
    /// A node would leave with mail that the cluster may lack.
    #[error(
        "{node} has diverged in {groups}, and may have the only copy of some mail; nothing was changed. Follow `facteur \
         doctor`, or use --force"
    )]
    Diverged {
        /// The node that would be removed.
        node: String,
        /// The affected groups.
        groups: String,
    },
    /// A node's settings differ from the cluster's.
    #[error("{mismatch}; compare `facteur config show` on both, then correct and restart the wrong one")]
    Misconfigured {
        /// The two nodes and the keys.
        mismatch: String,
    },
    /// Every other node is leaving or lost.
    #[error("{}", Self::LAST_NODE)]
    LastNode,
    /// A node would be removed that is not leaving.
    #[error("the decommission of {node} was cancelled; it remains part of the cluster")]
    NotLeaving {
        /// The node.
        node: String,
    },
    /// A node would be removed while Raft counts its replicas.
    #[error(
        "{node} still votes in {groups}; nothing was changed. Keep it running, and follow `facteur doctor`"
    )]
    StillVotes {
        /// The node.
        node: String,
        /// The groups.
        groups: String,
    },
    /// A group would be created on a node that may never start it.
    #[error("{node} does not respond; nothing was changed")]
    Silent {
        /// The node.
        node: String,
    },
    /// A node would be made a group's leader, and pass leadership on at once.
    #[error("{node} cannot lead, because {cause}; nothing was changed")]
    CannotLead {
        /// The node.
        node: String,
        /// Why, as a clause.
        cause: String,
    },
    /// Mail would be moved to a group with fewer copies.
    #[error("group {group} does not have all its voters yet; see `facteur layout watch`")]
    TooFewVoters {
        /// The group's number.
        group: u32,
    },
    /// Mail would be moved to a disk that cannot hold it.
    #[error("{node} lacks the disk space (facteur status) for the mail that would move to group {group}")]
    NoSpace {
        /// The node.
        node: String,
        /// The group's number.
        group: u32,
    },
    /// The name is misspelt, or that of a site with another role.
    #[error("there is no standby site {site:?}; the nodes are in: {known}. Nothing was changed")]
    NoSuchSite {
        /// The name.
        site: String,
        /// The sites, with their roles.
        known: String,
    },
    /// A site could not take all voters of a group.
    #[error(
        "site {site} needs {wanted} active nodes that respond, one for each voter of a group, but has {count}; nothing was changed"
    )]
    TooFewNodes {
        /// The site.
        site: String,
        /// The site's nodes that count.
        count: usize,
        /// The voters of a group.
        wanted: usize,
    },
    /// The planner could not complete a change of the sites.
    #[error("{cause}; nothing was changed")]
    Unplaced {
        /// Why, as a clause.
        cause: String,
    },
    /// A change needs standbys that are absent or behind.
    #[error(
        "site {site} is not filled, or is behind, in {groups}; nothing was changed. See `facteur site status`"
    )]
    NotFilled {
        /// The standby site.
        site: String,
        /// The groups.
        groups: String,
    },
    /// A takeover would leave two sites that serve.
    #[error("the other site is not lost: {sign}; nothing was changed. {remedy}")]
    SiteAnswers {
        /// The evidence, as a clause.
        sign: String,
        /// What the operator can do instead.
        remedy: &'static str,
    },
    /// A takeover is not needed.
    #[error(
        "site {site} has all voters, and serves without a takeover; nothing was changed. If the other site is lost, use `facteur site remove`"
    )]
    HasAllVoters {
        /// The primary site.
        site: String,
    },
    /// A takeover could undo what a barrier has confirmed.
    #[error(
        "no majority of the standbys of {groups} responds; nothing was changed. {} Start the missing nodes, or add --accept-risk",
        Self::MINORITY_RISK
    )]
    NoMajority {
        /// The groups.
        groups: String,
    },
    /// A takeover cannot keep the UIDVALIDITY of mailboxes.
    #[error("cannot keep the clients' caches {cause}; nothing was changed. Take over without --keep-caches")]
    CachesNotKept {
        /// The obstacle, as an adverbial phrase.
        cause: &'static str,
    },
    /// A takeover would lose whole groups.
    #[error(
        "site {site} has no filled standby of {groups} on a node that responds; nothing was changed. {remedy}"
    )]
    NoSurvivor {
        /// The site that was to take over.
        site: String,
        /// The groups.
        groups: String,
        /// What the operator can do, as sentences.
        remedy: &'static str,
    },
    /// The removal of a site could erase the only copy of a body.
    #[error(
        "the voters of {groups} lack message bodies that the standbys may have; nothing was changed. Start the standby site and wait until \
         they are repaired. If it is lost, `facteur node replace` its nodes first"
    )]
    StandbyNeeded {
        /// The groups.
        groups: String,
    },
    /// A switchover needs both sites.
    #[error(
        "site {primary} does not respond; nothing was changed. If it is lost, see `facteur site takeover {site} --dry-run`"
    )]
    PrimarySilent {
        /// The primary site.
        primary: String,
        /// The standby site.
        site: String,
    },
    /// The standby site still has voters.
    #[error("the switchover of {groups} has not finished; nothing was changed. See `facteur site status`")]
    Switching {
        /// The groups.
        groups: String,
    },
    /// The command is a step that is only safe at a certain point of a procedure.
    #[error("only the cluster itself takes this step; nothing was changed")]
    Internal,
    /// The backup could not tell a new group from the abandoned history's group with its number.
    #[error("the cluster has yet to catch up with its backup; run `facteur backup catch-up` first")]
    CatchingUp,
}

impl Refusal {
    /// What a takeover risks despite [`NoMajority`](Self::NoMajority).
    pub const MINORITY_RISK: &str = "The survivors may lack steps that the others had confirmed: revoked access can return, and older mail \
        that was moved between accounts, groups or offloaded objects since the recovery point can be missing.";

    /// The text of [`LastNode`](Self::LastNode).
    pub const LAST_NODE: &str =
        "no other node can take its replicas; `facteur node add` shows how to add one";
}

/// Formats a list of groups, collapsing consecutive numbers into ranges.
#[must_use]
pub fn format_groups(groups: &[GroupId]) -> Option<String> {
    let mut runs: Vec<(u32, u32)> = Vec::new();
    for group in groups {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == group.0 => *last = group.0,
            _ => runs.push((group.0, group.0)),
        }
    }
    let texts = runs.iter().map(
        |(first, last)| {
            if first == last { first.to_string() } else { format!("{first}-{last}") }
        },
    );
    let texts = texts.collect::<Vec<_>>().join(", ");
    match groups.len() {
        0 => None,
        1 => Some(format!("group {texts}")),
        _ => Some(format!("groups {texts}")),
    }
}

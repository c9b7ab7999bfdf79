//! The encoding of the cluster's relation to its backup.

use std::collections::BTreeSet;

use bytes::Bytes;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::time::Timestamp;
use mailstore::{AccountId, ClusterId, GroupId, NodeId, Takeover};
use proto_convert::{formats, messages, oneofs, scalars};

use super::{DecodeError, UnlessDefault, Wire, proto};
use crate::backup_state::{BackupState, BackupStep, Fork, ForkPoint, Forks, PredecessorCluster};
use crate::catch_up::{Awaited, CatchUpJob, CatchUpStep};

messages! {
    BackupState => BackupState {
        forks, restores, claim, settled, has_yielded, is_unforced, job as UnlessDefault, awaited as UnlessDefault, predecessor,
        restored_mail_until as ZeroIfNone,
    };
    (Takeover, Forks) [(takeover, groups)] => Forks { takeover, groups };
    CatchUpJob => CatchUpJob { begun, ended, requested, seen, has_failed, conflicts };
}

oneofs! {
    BackupStep => backup_step::Step in BackupStep.step, "backup step" {
        Abandon(takeover, groups) => Abandon(Forks { takeover, groups }),
        Advance(takeover, groups) => Advance(Forks { takeover, groups }),
        Close(takeover, groups) => Close(Forks { takeover, groups as OnlyGroups }),
        BeginRestore(cluster) => BeginRestore(cluster),
        FinishRestore(cluster) => FinishRestore(cluster),
        Finish(takeover) => Finish(takeover),
        GiveUp => GiveUp = true,
        MarkUnforced => MarkUnforced = true,
        Yield(claim) => YieldClaim(claim),
        Claim(claim) => Claim(claim),
        FindPredecessor(cluster) => FindPredecessor(cluster),
        ReplacePredecessor(cluster) => ReplacePredecessor(cluster),
        ForgetPredecessor => ForgetPredecessor = true,
        HoldRestoredMail(until) => HoldRestoredMail(until),
        CatchUp(CatchUpStep::Enable) => EnableJob = true,
        CatchUp(CatchUpStep::Request(pass)) => RequestPass(pass),
        CatchUp(CatchUpStep::Begin(pass)) => BeginPass(pass),
        CatchUp(CatchUpStep::End { pass, has_failed, conflicts })
            => EndPass(CatchUpJob { pass => ended, has_failed, conflicts; begun: 0, requested: 0, seen: 0 }),
        CatchUp(CatchUpStep::See(pass)) => SeePass(pass),
        CatchUp(CatchUpStep::Await(more)) => AwaitDomains(more),
        CatchUp(CatchUpStep::Narrow(awaited)) => Narrow(awaited),
    };
}

scalars! {
    PredecessorCluster => Bytes,
        |predecessor| match predecessor {
            Self::Unknown => Bytes::new(),
            Self::Found(cluster) => cluster.to_wire(),
        },
        |wire| Ok(ClusterId::from_wire(wire).map_or(Self::Unknown, Self::Found));
}

formats! {
    /// An optional time in a field that is not optional.
    ZeroIfNone: Option<Timestamp> => u64, |time| time.map_or(0, |time| time.0), |wire| Ok((wire > 0).then_some(Timestamp(wire)));
    /// Groups, as forks without a position.
    OnlyGroups: BTreeSet<GroupId> => Vec<proto::Fork>,
        |groups| groups.iter().map(|group| proto::Fork { group: group.0, ..Default::default() }).collect(),
        |wire| Ok(wire.iter().map(|fork| GroupId(fork.group)).collect());
}

impl Wire<proto::Fork> for (GroupId, Fork) {
    fn to_wire(&self) -> proto::Fork {
        let (group, fork) = self;
        let ForkPoint { term, index } = fork.point().unwrap_or_default();
        proto::Fork {
            group: group.0,
            uncompared_on: match fork {
                Fork::Uncompared(node) => Some(node.0),
                Fork::Behind(_) | Fork::HasAccounts(_) => None,
            },
            term,
            index,
            has_accounts: matches!(fork, Fork::HasAccounts(_)),
        }
    }

    fn from_wire(wire: proto::Fork) -> Result<Self, DecodeError> {
        let point = ForkPoint { term: wire.term, index: wire.index };
        let fork = match wire.uncompared_on {
            Some(node) => Fork::Uncompared(NodeId(node)),
            None if wire.has_accounts => Fork::HasAccounts(point),
            None => Fork::Behind(point),
        };
        Ok((GroupId(wire.group), fork))
    }
}

/// A name that cannot be parsed is one that no lookup asks for, and must not make the topology unreadable.
impl Wire<proto::Awaited> for Awaited {
    fn to_wire(&self) -> proto::Awaited {
        proto::Awaited {
            lists_addresses: self.addresses.is_some(),
            addresses: self.addresses.iter().flatten().map(|address| address.as_str().to_owned()).collect(),
            domains: self.domains.to_wire(),
            released: self.released.iter().map(ToString::to_string).collect(),
            lists_accounts: self.accounts.is_some(),
            accounts: self.accounts.iter().flatten().map(Wire::to_wire).collect(),
        }
    }

    fn from_wire(wire: proto::Awaited) -> Result<Self, DecodeError> {
        let addresses = wire.addresses.iter().filter_map(|text| Address::parse(text));
        let accounts = wire.accounts.iter().map(|id| id[..].try_into().ok().map(AccountId));
        Ok(Self {
            addresses: wire.lists_addresses.then(|| addresses.collect()),
            accounts: if wire.lists_accounts { accounts.collect() } else { None },
            domains: wire.domains.iter().filter_map(|text| DomainName::parse(text)).collect(),
            released: wire.released.iter().filter_map(|text| Address::parse(text)).collect(),
        })
    }
}

//! The encoding of the cluster's relation to its backup.

use bytes::Bytes;
use mailstore::address::Address;
use mailstore::domain::DomainName;
use mailstore::time::Timestamp;
use mailstore::{AccountId, ClusterId, GroupId, NodeId, Takeover};

use super::proto::backup_step::Step;
use super::{DecodeError, proto};
use crate::backup_state::{BackupState, BackupStep, Fork, ForkPoint, Forks, PredecessorCluster};
use crate::catch_up::{Awaited, CatchUpJob, CatchUpStep};

const INVALID: DecodeError = DecodeError::Field("backup state");

/// Returns `None` for the default, so that the topology is then encoded as by earlier versions.
pub(super) fn write(state: &BackupState) -> Option<proto::BackupState> {
    (*state != BackupState::default()).then(|| proto::BackupState {
        forks: state.forks.iter().map(|(takeover, forks)| write_forks(*takeover, forks)).collect(),
        restores: state.restores.iter().map(write_cluster).collect(),
        claim: state.claim.0,
        settled: state.settled.0,
        has_yielded: state.has_yielded,
        is_unforced: state.is_unforced,
        job: (state.job != CatchUpJob::default()).then(|| write_job(state.job)),
        awaited: (state.awaited != Awaited::default()).then(|| write_awaited(&state.awaited)),
        predecessor: state.predecessor.map(|predecessor| match predecessor {
            PredecessorCluster::Unknown => Bytes::new(),
            PredecessorCluster::Found(cluster) => write_cluster(&cluster),
        }),
        restored_mail_until: state.restored_mail_until.map_or(0, |time| time.0),
    })
}

pub(super) fn read(wire: &proto::BackupState) -> Result<BackupState, DecodeError> {
    Ok(BackupState {
        forks: wire.forks.iter().map(|forks| (Takeover(forks.takeover), read_forks(forks))).collect(),
        restores: wire.restores.iter().map(read_cluster).collect::<Result<_, _>>()?,
        claim: Timestamp(wire.claim),
        settled: Takeover(wire.settled),
        has_yielded: wire.has_yielded,
        is_unforced: wire.is_unforced,
        job: wire.job.map(read_job).unwrap_or_default(),
        awaited: wire.awaited.as_ref().map(read_awaited).unwrap_or_default(),
        predecessor: wire.predecessor.as_ref().map(|cluster| {
            read_cluster(cluster).map_or(PredecessorCluster::Unknown, PredecessorCluster::Found)
        }),
        restored_mail_until: (wire.restored_mail_until > 0).then_some(Timestamp(wire.restored_mail_until)),
    })
}

pub(super) fn write_step(step: &BackupStep) -> proto::BackupStep {
    let step = match step {
        BackupStep::Abandon(takeover, forks) => Step::Abandon(write_forks(*takeover, forks)),
        BackupStep::Advance(takeover, forks) => Step::Advance(write_forks(*takeover, forks)),
        BackupStep::Close(takeover, groups) => {
            let forks = groups.iter().map(|group| (*group, Fork::Behind(ForkPoint::default())));
            Step::Close(write_forks(*takeover, &forks.collect()))
        }
        BackupStep::BeginRestore(cluster) => Step::BeginRestore(write_cluster(cluster)),
        BackupStep::FinishRestore(cluster) => Step::FinishRestore(write_cluster(cluster)),
        BackupStep::Finish(takeover) => Step::Finish(takeover.0),
        BackupStep::GiveUp => Step::GiveUp(true),
        BackupStep::MarkUnforced => Step::MarkUnforced(true),
        BackupStep::Yield(claim) => Step::YieldClaim(claim.0),
        BackupStep::Claim(claim) => Step::Claim(claim.0),
        BackupStep::FindPredecessor(cluster) => Step::FindPredecessor(write_cluster(cluster)),
        BackupStep::ReplacePredecessor(cluster) => Step::ReplacePredecessor(write_cluster(cluster)),
        BackupStep::ForgetPredecessor => Step::ForgetPredecessor(true),
        BackupStep::HoldRestoredMail(until) => Step::HoldRestoredMail(until.0),
        BackupStep::CatchUp(step) => match step.clone() {
            CatchUpStep::Enable => Step::EnableJob(true),
            CatchUpStep::Request(pass) => Step::RequestPass(pass),
            CatchUpStep::Begin(pass) => Step::BeginPass(pass),
            CatchUpStep::End { pass, has_failed, conflicts } => {
                Step::EndPass(proto::CatchUpJob { ended: pass, has_failed, conflicts, ..Default::default() })
            }
            CatchUpStep::See(pass) => Step::SeePass(pass),
            CatchUpStep::Await(more) => Step::AwaitDomains(write_awaited(&more)),
            CatchUpStep::Narrow(awaited) => Step::Narrow(write_awaited(&awaited)),
        },
    };
    proto::BackupStep { step: Some(step) }
}

pub(super) fn read_step(wire: proto::BackupStep) -> Result<BackupStep, DecodeError> {
    Ok(match wire.step.ok_or(INVALID)? {
        Step::Abandon(forks) => BackupStep::Abandon(Takeover(forks.takeover), read_forks(&forks)),
        Step::Advance(forks) => BackupStep::Advance(Takeover(forks.takeover), read_forks(&forks)),
        Step::Close(forks) => {
            BackupStep::Close(Takeover(forks.takeover), read_forks(&forks).into_keys().collect())
        }
        Step::BeginRestore(cluster) => BackupStep::BeginRestore(read_cluster(&cluster)?),
        Step::FinishRestore(cluster) => BackupStep::FinishRestore(read_cluster(&cluster)?),
        Step::Finish(takeover) => BackupStep::Finish(Takeover(takeover)),
        Step::GiveUp(_) => BackupStep::GiveUp,
        Step::MarkUnforced(_) => BackupStep::MarkUnforced,
        Step::YieldClaim(claim) => BackupStep::Yield(Timestamp(claim)),
        Step::Claim(claim) => BackupStep::Claim(Timestamp(claim)),
        Step::FindPredecessor(cluster) => BackupStep::FindPredecessor(read_cluster(&cluster)?),
        Step::ReplacePredecessor(cluster) => BackupStep::ReplacePredecessor(read_cluster(&cluster)?),
        Step::ForgetPredecessor(_) => BackupStep::ForgetPredecessor,
        Step::HoldRestoredMail(until) => BackupStep::HoldRestoredMail(Timestamp(until)),
        Step::EnableJob(_) => BackupStep::CatchUp(CatchUpStep::Enable),
        Step::RequestPass(pass) => BackupStep::CatchUp(CatchUpStep::Request(pass)),
        Step::BeginPass(pass) => BackupStep::CatchUp(CatchUpStep::Begin(pass)),
        Step::EndPass(job) => BackupStep::CatchUp(CatchUpStep::End {
            pass: job.ended,
            has_failed: job.has_failed,
            conflicts: job.conflicts,
        }),
        Step::SeePass(pass) => BackupStep::CatchUp(CatchUpStep::See(pass)),
        Step::AwaitDomains(more) => BackupStep::CatchUp(CatchUpStep::Await(read_awaited(&more))),
        Step::Narrow(awaited) => BackupStep::CatchUp(CatchUpStep::Narrow(read_awaited(&awaited))),
    })
}

fn write_job(job: CatchUpJob) -> proto::CatchUpJob {
    proto::CatchUpJob {
        begun: job.begun,
        ended: job.ended,
        requested: job.requested,
        seen: job.seen,
        has_failed: job.has_failed,
        conflicts: job.conflicts,
    }
}

fn read_job(wire: proto::CatchUpJob) -> CatchUpJob {
    CatchUpJob {
        begun: wire.begun,
        ended: wire.ended,
        requested: wire.requested,
        seen: wire.seen,
        has_failed: wire.has_failed,
        conflicts: wire.conflicts,
    }
}

fn write_awaited(awaited: &Awaited) -> proto::Awaited {
    proto::Awaited {
        lists_addresses: awaited.addresses.is_some(),
        addresses: awaited.addresses.iter().flatten().map(|address| address.as_str().to_owned()).collect(),
        domains: awaited.domains.iter().map(|name| name.as_str().to_owned()).collect(),
        released: awaited.released.iter().map(ToString::to_string).collect(),
        lists_accounts: awaited.accounts.is_some(),
        accounts: awaited
            .accounts
            .iter()
            .flatten()
            .map(|account| Bytes::copy_from_slice(&account.0))
            .collect(),
    }
}

/// A name that cannot be parsed is one that no lookup asks for, and must not make the topology unreadable.
fn read_awaited(wire: &proto::Awaited) -> Awaited {
    let addresses = wire.addresses.iter().filter_map(|text| Address::parse(text));
    let accounts = wire.accounts.iter().map(|id| id[..].try_into().ok().map(AccountId));
    Awaited {
        addresses: wire.lists_addresses.then(|| addresses.collect()),
        accounts: wire.lists_accounts.then(|| accounts.collect()).flatten(),
        domains: wire.domains.iter().filter_map(|text| DomainName::parse(text)).collect(),
        released: wire.released.iter().filter_map(|text| Address::parse(text)).collect(),
    }
}

fn write_forks(takeover: Takeover, forks: &Forks) -> proto::Forks {
    let groups = forks.iter().map(|(group, fork)| {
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
    });
    proto::Forks { takeover: takeover.0, groups: groups.collect() }
}

fn read_forks(wire: &proto::Forks) -> Forks {
    let groups = wire.groups.iter().map(|wire| {
        let point = ForkPoint { term: wire.term, index: wire.index };
        let fork = match wire.uncompared_on {
            Some(node) => Fork::Uncompared(NodeId(node)),
            None if wire.has_accounts => Fork::HasAccounts(point),
            None => Fork::Behind(point),
        };
        (GroupId(wire.group), fork)
    });
    groups.collect()
}

fn write_cluster(cluster: &ClusterId) -> Bytes {
    Bytes::copy_from_slice(&cluster.0)
}

fn read_cluster(bytes: &Bytes) -> Result<ClusterId, DecodeError> {
    bytes[..].try_into().map(ClusterId).map_err(|_| INVALID)
}

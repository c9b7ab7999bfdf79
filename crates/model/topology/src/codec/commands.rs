//! The encoding of the topology's commands and their replies.

use bytes::Bytes;
use proto_convert::{enums, formats, messages, oneofs};

use super::{Boxed, DecodeError, Required, Wire, proto};
use crate::bucket_claim::{ClaimToken, RecallStep};
use crate::command::{Announcement, Command, CommandApplied, Rejection};
use crate::layout::LayoutStep;
use crate::splits::NewSplit;

oneofs! {
    Command => command::Kind in Command.kind, "command" {
        Bootstrap(topology) => Found(topology as Boxed),
        Announce(announcement) => Announce(announcement),
        SetNodeState(node, state) => SetNodeState(SetNodeState { node, state }),
        ForgetNode(node) => ForgetNode(node),
        BeginChange => BeginChange(BeginChange { group, add_on, remove, reason }),
        FinishChange(group) => FinishChange(group),
        AbandonChange(group) => AbandonChange(group),
        CreateGroup => FoundGroup(FoundGroup { group, on }),
        MarkGroupInitialized(group) => SettleGroup(group),
        SetBalancing(balancing) => SetBalancing(balancing),
        SetVoters(voters) => SetVoters(voters),
        BeginSlotMove => BeginSlotMove(BeginSlotMove { slots, to }),
        FinishSlotMove(moving) => FinishSlotMove(moving),
        AbandonSlotMove(moving) => AbandonSlotMove(moving),
        CloseSlotMove(moving) => CloseSlotMove(moving),
        RaiseFeatureLevel(level) => RaiseFeatureLevel(level),
        Begin => Begin = true,
        ForceSingleNode(last) => OutliveOthers(last),
        MarkDomainsIndexed => MarkDomainsIndexed = true,
        TakeOver(number) => TakeOver(number),
        MarkRolledBack => MarkRolledBack = true,
        Layout(step) => Layout(step),
        Enrol(step) => Enrol(step),
        Backup(step) => Backup(step),
        ChangeSites(change) => ChangeSites(change),
        Reconcile(group, step) => Reconcile(ReconciliationStep { group, step => kind }),
        ChangeStandbys(group, change) => ChangeStandbys(StandbyChange { group, change => kind }),
        MarkDomainsLinked => MarkDomainsLinked = true,
        WatchUse(since) => WatchUse(since),
        IssueApiToken(issuer, token) => IssueApiToken(IssuedToken { issuer, token as Required }),
        SetLacksScram(lacks_scram) => SetLacksScram(lacks_scram),
        AddApiToken(token) => AddApiToken(token),
        RenewBucketClaim => RenewBucketClaim(BucketClaim { found, new => issued as OneToken; recalling_since: None, recalled: false }),
        Recall(step) => Recall(step),
        ReplaceDisk(node) => ReplaceDisk(node),
        RevokeDomain(name) => RevokeDomain(name),
        RevokeApiToken(name) => RevokeApiToken(name),
        AdmitNode(name) => LetIn(name),
    };
    LayoutStep => layout_step::Kind in LayoutStep.kind, "layout step" {
        PreferLeader(group, node) => PreferLeader(LeaderChoice { group, node }),
        PinLeader(group, node) => PinLeader(LeaderChoice { group, node }),
        Unpin(group) => Unpin(group),
        SetPaused(is_paused) => SetPaused(is_paused),
        BeginSplit(new) => BeginSplit(new),
        EndSplit(group) => EndSplit(group),
        RetireTarget(group) => RetireTarget(group),
    };
    RecallStep => recall_step::Step in RecallStep.step, "recall step" {
        Begin => Begin = true,
        Finish(scanned) => Finish(scanned),
        Cancel => Cancel = true,
    };
    Result<CommandApplied, Rejection> => reply::Kind in Reply.kind, "reply" {
        Ok(CommandApplied { epoch, node: None }) => Done(epoch),
        Ok(CommandApplied { epoch, node: Some(node) }) => Announced(NodeNumber { node, epoch }),
        Err(rejection) => Rejected(rejection),
    };
}

messages! {
    Announcement => Announcement { name, address, zone, site, disk, feature_level_max, version, returning };
}

enums! {
    Rejection => Rejection, "rejection" {
        NotFounded, Founded, Invalid, NoSuchNode, OtherDisk, NodeState, NodeInUse, NoSuchGroup, NoSuchReplica, Busy, Occupied,
        LastReplica, NoChange, FeatureLevel, KeptOut, NoSuchMove, MoveDecided, TokenExists, NoSuchToken, TooManyTokens,
        BeyondIssuer, TooManyIssued, OtherSite, NoSuchSite, SiteExists, RemoteNode, NoSuchInvitation, InvitationUsed,
        NameTaken, NameRefused,
    };
}

formats! {
    /// A list of exactly one token.
    OneToken: ClaimToken => Vec<Bytes>, |token| vec![token.to_wire()], |wire| match <[Bytes; 1]>::try_from(wire) {
        Ok([token]) => ClaimToken::from_wire(token),
        Err(_) => Err(DecodeError::Invalid("bucket claim")),
    };
}

impl Wire<proto::NewSplit> for NewSplit {
    fn to_wire(&self) -> proto::NewSplit {
        proto::NewSplit { split: Some((self.to, self.split.clone()).to_wire()), nodes: self.nodes.to_wire() }
    }

    fn from_wire(wire: proto::NewSplit) -> Result<Self, DecodeError> {
        let (to, split) = Wire::from_wire(wire.split.ok_or(DecodeError::Missing("split"))?)?;
        Ok(Self { to, nodes: Wire::from_wire(wire.nodes)?, split })
    }
}

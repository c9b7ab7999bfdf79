//! Round trips of the encoding, and rejection of unknown input.

use std::collections::BTreeMap;

use bytes::Bytes;
use mailstore::ids::{NodeId, ReplicaId};
use mailstore::slots::MoveId;
use mailstore::{GroupId, Slot};
use topology::codec::{
    decode_command, decode_reply, decode_topology, encode_command, encode_reply, encode_topology,
};
use topology::{
    Announcement, Change, ChangeReason, ClusterId, Command, CommandApplied, DiskId, Epoch, FeatureLevel,
    Group, MoveOutcome, Node, NodeState, Rejection, SiteChange, SlotMap, SlotMove, StandbyChange, Topology,
};

fn moves() -> BTreeMap<MoveId, SlotMove> {
    let outcomes = [MoveOutcome::Open, MoveOutcome::Done(Epoch(40)), MoveOutcome::Aborted];
    let moves = outcomes.into_iter().zip(1..).map(|(outcome, number)| {
        let moved = SlotMove {
            slots: [Slot(3), Slot(300)].into_iter().collect(),
            from: GroupId(1),
            to: GroupId(2),
            outcome,
        };
        (MoveId(number), moved)
    });
    moves.collect()
}

fn sites() -> topology::Sites {
    topology::Sites {
        primary: "site-0".into(),
        standbys: 3,
        is_preparing: true,
        standby: Some("site-1".into()),
        former: Some("site-2".into()),
        salvage_since: Some(mailstore::time::Timestamp(7)),
        reconciliation: topology::Reconciliation {
            lost: [GroupId(1)].into(),
            given_up: [GroupId(4)].into(),
            lost_domains: mailstore::domain::DomainName::parse("example.org").into_iter().collect(),
            earlier_salvage_since: Some(mailstore::time::Timestamp(5)),
            keeps_caches: true,
            incomplete: [GroupId(2)].into(),
            unchecked: [GroupId(3)].into(),
            kept: Some([mailstore::Slot(4)].into_iter().collect()),
            duplicates: [(
                mailstore::AccountId([1; 16]),
                topology::Duplicate {
                    address: "a@example.org".into(),
                    holder: mailstore::AccountId([2; 16]),
                },
            )]
            .into(),
        },
    }
}

fn split() -> topology::Split {
    topology::Split { from: GroupId(1), slots: [Slot(4), Slot(9)].into_iter().collect() }
}

fn layout() -> topology::LayoutState {
    topology::LayoutState {
        leaders: [(GroupId(0), ReplicaId(2))].into(),
        pinned: [GroupId(3)].into(),
        is_paused: true,
        splits: [(GroupId(3), split())].into(),
        setbacks: [(GroupId(3), topology::Setback { suspects: split().slots, tries: 2 })].into(),
        stuck: [Slot(5)].into_iter().collect(),
        retired: [GroupId(2)].into(),
    }
}

fn topology() -> Topology {
    let nodes = NodeState::ALL.into_iter().zip(1..).map(|(state, number)| {
        let node = Node {
            name: format!("node-{number}"),
            address: "host:7700".into(),
            zone: "a".into(),
            site: format!("site-{}", number % 2),
            state,
            disk: (number > 1).then_some(DiskId([3; 16])),
            feature_level_max: FeatureLevel(2),
            version: "1.2.3".into(),
        };
        (NodeId(number), node)
    });
    let group = Group {
        filling: [ReplicaId(7)].into(),
        incoming: [ReplicaId(8)].into(),
        replicas: BTreeMap::from([(ReplicaId(1), NodeId(1)), (ReplicaId(2), NodeId(2))]),
        standbys: [(ReplicaId(3), NodeId(3))].into(),
        founder: Some(ReplicaId(1)),
        change: Some(Change {
            add: Some(ReplicaId(2)),
            remove: None,
            reason: ChangeReason::Order,
            abandoned: true,
        }),
    };
    let mut slots = SlotMap::even(3);
    slots.assign(Slot(9), GroupId(7));
    Topology {
        cluster: ClusterId([9; 16]),
        epoch: Epoch(41),
        feature_level: FeatureLevel(1),
        voters: 5,
        next_node: NodeId(9),
        next_replica: ReplicaId(10),
        nodes: nodes.collect(),
        groups: BTreeMap::from([(GroupId(0), group), (GroupId(3), Group::default())]),
        slots,
        balancing: true,
        moves: moves(),
        blocked_nodes: ["node-7".into()].into(),
        lacks_scram: false,
        founding_level: FeatureLevel(0),
        has_domain_index: false,
        has_domain_links: false,
        use_watch: None,
        enrolment: Default::default(),
        layout: layout(),
        takeover: Default::default(),
        is_rolled_back: false,
        backup: Default::default(),
        sites: sites(),
        api_tokens: Default::default(),
        bucket_claim: topology::BucketClaim {
            found: Some(topology::ClaimToken([1; 24])),
            issued: vec![topology::ClaimToken([2; 24])],
            phase: topology::OffloadPhase::Recalling(Epoch(7)),
        },
    }
}

#[test]
fn topology_round_trips() {
    let topology = topology();
    assert_eq!(decode_topology(encode_topology(&topology)), Ok(topology));
}

#[test]
fn commands_round_trip() {
    let announcement = Announcement {
        name: "node-4".into(),
        address: "host:7700".into(),
        zone: "b".into(),
        site: Some("site-1".into()),
        disk: DiskId([1; 16]),
        feature_level_max: FeatureLevel(3),
        version: "1".into(),
        returning: Some(NodeId(4)),
    };
    let commands = [
        Command::Bootstrap(Box::new(topology())),
        Command::Announce(announcement),
        Command::SetNodeState(NodeId(1), NodeState::Lost),
        Command::ForgetNode(NodeId(2)),
        Command::BeginChange {
            group: GroupId(4),
            add_on: Some(NodeId(1)),
            remove: None,
            reason: ChangeReason::Repair,
        },
        Command::FinishChange(GroupId(1)),
        Command::AbandonChange(GroupId(1)),
        Command::CreateGroup { group: GroupId(5), on: NodeId(2) },
        Command::MarkGroupInitialized(GroupId(1)),
        Command::SetBalancing(true),
        Command::SetVoters(3),
        Command::RaiseFeatureLevel(FeatureLevel(2)),
        Command::ForceSingleNode(NodeId(3)),
        Command::SetLacksScram(true),
        Command::AdmitNode("node-4".into()),
        Command::Begin,
        Command::BeginSlotMove { slots: [Slot(3), Slot(300)].into_iter().collect(), to: GroupId(2) },
        Command::FinishSlotMove(MoveId(7)),
        Command::AbandonSlotMove(MoveId(7)),
        Command::CloseSlotMove(MoveId(7)),
        Command::Recall(topology::RecallStep::Begin),
        Command::Recall(topology::RecallStep::Finish(Epoch(0))),
        Command::Recall(topology::RecallStep::Cancel),
        Command::ReplaceDisk(NodeId(2)),
        Command::RenewBucketClaim { found: None, new: topology::ClaimToken([3; 24]) },
    ];
    for command in commands {
        assert_eq!(decode_command(encode_command(&command)), Ok(command));
    }
}

#[test]
fn changes_of_sites_round_trip() {
    let sites = [SiteChange::Add, SiteChange::Remove, SiteChange::SwitchOver, SiteChange::Finish]
        .map(|change| Command::ChangeSites(change("lyon".into())));
    let standbys = [StandbyChange::Add(NodeId(4)), StandbyChange::Drop(ReplicaId(9))]
        .map(|change| Command::ChangeStandbys(GroupId(0), change));
    let steps = [
        topology::ReconciliationStep::Restored(mailstore::time::Timestamp(7)),
        topology::ReconciliationStep::Checked(2),
        topology::ReconciliationStep::Duplicate(mailstore::AccountId([1; 16]), None),
    ]
    .map(|step| Command::Reconcile(GroupId(3), step));
    for command in sites.into_iter().chain(standbys).chain(steps) {
        assert_eq!(decode_command(encode_command(&command)), Ok(command));
    }
}

#[test]
fn replies_round_trip() {
    let done = |node| CommandApplied { epoch: Epoch(3), node };
    for reply in [Ok(done(None)), Ok(done(Some(NodeId(7)))), Err(Rejection::OtherDisk)] {
        assert_eq!(decode_reply(encode_reply(&reply)), Ok(reply));
    }
}

#[test]
fn command_from_newer_version_is_rejected() {
    // Field 100, an empty message.
    let later = Bytes::from_static(&[0xa2, 0x06, 0x00]);
    assert!(decode_command(later).is_err());
    assert!(decode_command(Bytes::new()).is_err());
    assert!(decode_topology(Bytes::new()).is_err(), "no slots");
}

#[test]
fn backup_steps_round_trip() {
    use mailstore::time::Timestamp;
    use topology::{BackupStep, Fork, ForkPoint, Forks};

    let point = ForkPoint { term: 3, index: 9 };
    let forks = [Fork::Uncompared(NodeId(2)), Fork::Behind(point), Fork::HasAccounts(point)];
    let forks = Forks::from_iter((1..).map(GroupId).zip(forks));
    let takeover = mailstore::Takeover(7);
    let steps = [
        BackupStep::Abandon(takeover, forks.clone()),
        BackupStep::Advance(takeover, forks),
        BackupStep::Close(takeover, [GroupId(2)].into()),
        BackupStep::BeginRestore(ClusterId([1; 16])),
        BackupStep::FinishRestore(ClusterId([1; 16])),
        BackupStep::GiveUp,
        BackupStep::ReplacePredecessor(ClusterId([1; 16])),
        BackupStep::Finish(takeover),
        BackupStep::MarkUnforced,
        BackupStep::Yield(Timestamp(4)),
        BackupStep::Claim(Timestamp(5)),
    ];
    for command in steps.map(Command::Backup) {
        assert_eq!(decode_command(encode_command(&command)), Ok(command));
    }
}

#[test]
fn layout_steps_round_trip() {
    use topology::{LayoutStep, NewSplit};
    for step in [
        LayoutStep::PreferLeader(GroupId(1), NodeId(2)),
        LayoutStep::PinLeader(GroupId(1), NodeId(2)),
        LayoutStep::Unpin(GroupId(0)),
        LayoutStep::SetPaused(false),
        LayoutStep::BeginSplit(NewSplit {
            to: GroupId(3),
            nodes: vec![NodeId(2), NodeId(1)],
            split: split(),
        }),
        LayoutStep::EndSplit(GroupId(3)),
        LayoutStep::RetireTarget(GroupId(3)),
    ] {
        let command = Command::Layout(step);
        assert_eq!(decode_command(encode_command(&command)), Ok(command));
    }
}

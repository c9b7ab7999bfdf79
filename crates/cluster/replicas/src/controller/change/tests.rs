use rpc::{MemberView, MembershipId};
use topology::{Change, ChangeReason};

use super::*;

/// Checks the successor of the first replica, given each replica's match index and a commit index of ten.
fn check(matched: &[Option<u64>], preferred: u64, expected: Option<u64>) {
    let members = (1..).zip(matched).map(|(replica, matched)| MemberView {
        replica,
        node: replica,
        votes: true,
        matched_index: *matched,
        ..MemberView::default()
    });
    let view = GroupView {
        replica: 1,
        leads: true,
        members: members.collect(),
        committed_index: Some(10),
        ..GroupView::default()
    };
    let wanted = view.members.iter().map(|member| member.replica).skip(1).collect();
    let found = successor(&view, &wanted, Some(ReplicaId(preferred)));
    assert_eq!(found, expected, "{matched:?}, {preferred} is preferred");
}

#[test]
fn departing_leader_picks_caught_up_successor() {
    check(&[Some(12), Some(10), Some(12)], 2, Some(2));
    check(&[Some(12), Some(9), Some(12)], 2, Some(3));
    check(&[Some(12), None, Some(10)], 2, Some(3));
    check(&[Some(12), Some(12), Some(10)], 1, Some(2));
    check(&[Some(12)], 1, None);
}

/// Returns replicas that are each on the node of the same number.
fn members(digits: &str) -> Members {
    let numbers = digits.chars().filter_map(|digit| digit.to_digit(10)).map(u64::from);
    numbers.map(|number| (ReplicaId(number), NodeId(number))).collect()
}

/// Parses a group such as `123`, `123 -1 +4` or `123 -1 +4 abandoned`.
fn group(text: &str) -> Group {
    let signed = |sign| text.split(' ').find_map(|word| members(word.strip_prefix(sign)?).into_keys().next());
    let change = Change {
        add: signed('+'),
        remove: signed('-'),
        reason: ChangeReason::Order,
        abandoned: text.ends_with("abandoned"),
    };
    Group {
        filling: Default::default(),
        incoming: Default::default(),
        replicas: members(text),
        standbys: Default::default(),
        founder: None,
        change: text.contains(' ').then_some(change),
    }
}

/// Parses a view such as `123`, `123 learner 4` or `1234 joint`. The first voter leads.
fn view(text: &str) -> GroupView {
    let voters = members(text.split(' ').next().unwrap_or_default());
    let members = members(text).into_keys().map(|replica| MemberView {
        replica: replica.0,
        node: replica.0,
        votes: voters.contains_key(&replica),
        ..MemberView::default()
    });
    GroupView {
        replica: text[..1].parse().expect("a digit"),
        members: members.collect(),
        changing: text.ends_with("joint"),
        membership: Some(MembershipId { term: 1, index: 1 }),
        ..GroupView::default()
    }
}

#[test]
fn each_state_has_its_step() {
    let (add, voters) =
        (|n| Step::AddLearner(ReplicaId(n), NodeId(n)), |digits| Step::ChangeVoters(members(digits)));
    let (remove, transfer) = (|n| Step::RemoveLearner(ReplicaId(n)), |n| Step::TransferLeader(ReplicaId(n)));
    // The topology, Raft, the nodes that are leaving, those that are gone, and the step.
    let cases = [
        ("123 -3 +4", "123", "", "", add(4)),
        ("123 -3 +4", "123 learner 4", "", "3", voters("124")),
        ("123 -3 +4", "1234 joint", "", "", voters("124")),
        ("123 -3 +4", "124", "", "", Step::Finish),
        // The leader leaves first, and never through an extra voter.
        ("123 -1 +4", "123 learner 4", "", "", transfer(3)),
        ("123 -1 +4", "1234", "", "", transfer(4)),
        ("1 -1 +2", "1 learner 2", "", "", voters("2")),
        // A change is abandoned only before Raft has begun it.
        ("123 -3 +4", "123 learner 4", "4", "", remove(4)),
        ("123 -3 +4", "123", "", "4", Step::Abandon),
        ("123 -3 +4", "1234 joint", "", "34", voters("124")),
        ("1 -1 +2", "2", "2", "", Step::Finish),
        ("123 -3", "123", "3", "2", Step::Abandon),
        ("123 -3", "123 joint", "3", "2", voters("12")),
        ("123 -3 +4 abandoned", "123", "4", "", Step::Finish),
        // What an earlier version has left.
        ("123 -3 +4 abandoned", "124", "4", "", add(3)),
        ("123 -3 +4 abandoned", "124", "4", "3", voters("12")),
        ("1 -1 +2 abandoned", "2", "2", "1", add(1)),
        ("123", "124", "", "4", add(3)),
        ("123", "124 learner 3", "", "4", voters("123")),
        ("123", "123 learner 4", "", "", remove(4)),
        ("1", "2 learner 1", "2", "", voters("1")),
    ];
    for (topology, raft, leaving, gone, expected) in cases {
        let prospect = |node: NodeId| match [gone, leaving].map(|nodes| nodes.contains(&node.0.to_string())) {
            [true, _] => Prospect::Gone,
            [false, true] => Prospect::Leaves,
            [false, false] => Prospect::Stays,
        };
        let step = next_step(&group(topology), &view(raft), None, prospect);
        assert_eq!(step, expected, "{topology}; {raft}; leaving: {leaving}; gone: {gone}");
    }
}

//! A checker that cannot fail proves nothing: each of these defects must be found.

use simulation::{
    Check, ClusterOptions, Moves, Mutation, Outcome, RunOptions, Script, Violation, run, run_cluster,
};

/// Maximum number of seeds that a defect may survive.
const SEEDS_MAX: u64 = 12;

/// Runs a seed with a defect, on a single node if that exposes it, which is faster.
fn play(mutation: Mutation, seed: u64) -> Outcome {
    match mutation {
        Mutation::SkipLogSync
        | Mutation::AcknowledgeEarly
        | Mutation::LoseBlob
        | Mutation::SkipContentSync
        | Mutation::SweepBlindly
        | Mutation::ReuseUid
        | Mutation::ReuseUidAfterCrash
        | Mutation::RetryBlindly
        | Mutation::MoveInTwoSteps => run(&RunOptions {
            mutation: Some(mutation),
            ..RunOptions::of_seed(seed)
        }),
        Mutation::ContentOnLeaderOnly | Mutation::ServeFollowerReads | Mutation::SwallowExpunge => {
            run_cluster(&ClusterOptions {
                mutation: Some(mutation),
                ..ClusterOptions::of_seed(seed)
            })
        }
        Mutation::AbandonUnchecked | Mutation::PromoteFirst => run_cluster(&ClusterOptions {
            mutation: Some(mutation),
            ..ClusterOptions::of_moves(Moves::Everything, seed)
        }),
        Mutation::SkipReadBack | Mutation::DeleteEarly => run_cluster(&ClusterOptions {
            mutation: Some(mutation),
            has_bucket: true,
            ..ClusterOptions::of_seed(seed)
        }),
        Mutation::LoseEvent
        | Mutation::ReorderEvents
        | Mutation::AlterRepeatedEvent
        | Mutation::NeverConfirmEvents
        | Mutation::SkipTeamMember
        | Mutation::RenewQueueId => run_cluster(&ClusterOptions {
            mutation: Some(mutation),
            has_queues: true,
            fault_episodes: 0,
            operations: 20,
            ..ClusterOptions::of_seed(seed)
        }),
        Mutation::AskOneHolder => run_cluster(&ClusterOptions {
            mutation: Some(mutation),
            ..ClusterOptions::of_service(seed)
        }),
        Mutation::NoSkipAhead | Mutation::NoBarrier => unreachable!("the tests of the takeover play these"),
        Mutation::RetryUnderNewId => play_script(Script::LostAnswers, mutation, seed),
        Mutation::VoteAtOnce => play_script(Script::BrokenLeases, mutation, seed),
        Mutation::LastWriteByClock => play_script(Script::WrongClocks, mutation, seed),
    }
}

/// Runs a seed with a defect under the script that exposes it, which few random plans do.
fn play_script(script: Script, mutation: Mutation, seed: u64) -> Outcome {
    run_cluster(&ClusterOptions {
        mutation: Some(mutation),
        ..ClusterOptions::of_script(script, seed)
    })
}

/// Checks that one of a few seeds finds a defect. Other tests verify that these seeds pass without it.
fn check(mutation: Mutation) {
    let found = (0..SEEDS_MAX).any(|seed| !play(mutation, seed).violations.is_empty());
    assert!(found, "{mutation:?} survived");
}

/// Checks that a defect is reported as a linearizability violation.
fn check_order(mutation: Mutation) {
    let is_of_order = |violation: &Violation| violation.check == Check::Order;
    let found = (0..SEEDS_MAX).any(|seed| play(mutation, seed).violations.iter().any(is_of_order));
    assert!(found, "{mutation:?} survived");
}

macro_rules! found {
    ($($name:ident: $mutation:ident;)*) => {
        $(
            #[test]
            fn $name() {
                check(Mutation::$mutation);
            }
        )*
    };
}

found! {
    finds_skipped_log_fsync: SkipLogSync;
    finds_acknowledgement_before_commit: AcknowledgeEarly;
    finds_lost_blob: LoseBlob;
    finds_skipped_blob_fsync: SkipContentSync;
    finds_blob_on_leader_only: ContentOnLeaderOnly;
    finds_collection_of_referenced_blob: SweepBlindly;
    finds_reused_uid: ReuseUid;
    finds_reused_uid_after_crash: ReuseUidAfterCrash;
    finds_duplicated_retry: RetryBlindly;
    finds_follower_read: ServeFollowerReads;
    finds_non_atomic_move: MoveInTwoSteps;
    finds_unreported_expunge: SwallowExpunge;
    finds_fourth_voter: PromoteFirst;
    finds_pack_that_was_not_read_back: SkipReadBack;
    finds_early_deletion_of_a_pack: DeleteEarly;
}

/// About one seed in eight removes a node that is receiving a replica, and any change of timing selects others.
#[test]
fn finds_change_abandoned_after_promotion() {
    assert!((18..66).any(|seed| !play(Mutation::AbandonUnchecked, seed).violations.is_empty()));
}

#[test]
fn finds_each_defect_of_queues_by_its_own_check() {
    for (mutation, text) in [
        (Mutation::LoseEvent, "the replay"),
        (Mutation::ReorderEvents, "after a later one"),
        (Mutation::AlterRepeatedEvent, "was repeated as"),
        (Mutation::NeverConfirmEvents, "did not drain"),
        (Mutation::SkipTeamMember, "has 0 copies"),
        (Mutation::RenewQueueId, "has 2 copies"),
    ] {
        let is_expected = |violation: &Violation| violation.what.contains(text);
        let found = (0..SEEDS_MAX).any(|seed| play(mutation, seed).violations.iter().any(is_expected));
        assert!(found, "{mutation:?} survived");
    }
}

#[test]
fn finds_retry_under_new_id() {
    check_order(Mutation::RetryUnderNewId);
}

#[test]
fn finds_voter_that_forgets_its_lease() {
    check_order(Mutation::VoteAtOnce);
}

#[test]
fn finds_flags_ordered_by_wall_clock() {
    check_order(Mutation::LastWriteByClock);
}

#[test]
fn finds_copy_that_waits_for_a_node_of_another_group() {
    let is_of_service = |violation: &Violation| violation.check == Check::Service;
    assert!((0..SEEDS_MAX).any(|seed| {
        play(Mutation::AskOneHolder, seed)
            .violations
            .iter()
            .any(is_of_service)
    }));
}

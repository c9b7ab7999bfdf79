//! A checker that cannot fail proves nothing: each of these defects must be found.

use std::ops::Range;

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
        | Mutation::MoveInTwoSteps => {
            run(&RunOptions { mutation: Some(mutation), ..RunOptions::of_seed(seed) })
        }
        Mutation::ContentOnLeaderOnly | Mutation::ServeFollowerReads | Mutation::SwallowExpunge => {
            run_cluster(&ClusterOptions { mutation: Some(mutation), ..ClusterOptions::of_seed(seed) })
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
        Mutation::AskOneHolder => {
            run_cluster(&ClusterOptions { mutation: Some(mutation), ..ClusterOptions::of_service(seed) })
        }
        Mutation::NoSkipAhead | Mutation::NoBarrier => unreachable!("the tests of the takeover play these"),
        Mutation::RetryUnderNewId => play_script(Script::LostAnswers, mutation, seed),
        Mutation::VoteAtOnce => play_script(Script::BrokenLeases, mutation, seed),
        Mutation::LastWriteByClock => play_script(Script::WrongClocks, mutation, seed),
    }
}

/// Runs a seed with a defect under the script that exposes it, which few random plans do.
fn play_script(script: Script, mutation: Mutation, seed: u64) -> Outcome {
    run_cluster(&ClusterOptions { mutation: Some(mutation), ..ClusterOptions::of_script(script, seed) })
}

/// Returns one of these seeds that finds a defect by the expected violations. `recorded` is the one that did last, which saves the search
/// until a change of timing selects others. Other tests, or the campaign, verify that the first seeds pass without the defect.
fn search(
    mutation: Mutation,
    recorded: u64,
    seeds: Range<u64>,
    is_found: impl Fn(&[Violation]) -> bool,
) -> u64 {
    let mut seeds = [recorded].into_iter().chain(seeds.filter(|seed| *seed != recorded));
    let found = seeds.find(|seed| is_found(&play(mutation, *seed).violations));
    assert!(found.is_some(), "{mutation:?} survived");
    let found = found.unwrap_or(recorded);
    #[expect(clippy::print_stderr, reason = "the runner shows it")]
    if found != recorded {
        eprintln!("record seed {found} for {mutation:?}");
    }
    found
}

fn any(violations: &[Violation]) -> bool {
    !violations.is_empty()
}

fn of(check: Check) -> impl Fn(&[Violation]) -> bool {
    move |violations| violations.iter().any(|violation| violation.check == check)
}

fn saying(texts: &[&str]) -> impl Fn(&[Violation]) -> bool {
    |violations| texts.iter().all(|text| violations.iter().any(|violation| violation.what.contains(text)))
}

macro_rules! found {
    ($($name:ident: $mutation:ident in seed $recorded:literal by $is_found:expr;)*) => {
        $(
            #[test]
            fn $name() {
                search(Mutation::$mutation, $recorded, 0..SEEDS_MAX, $is_found);
            }
        )*
    };
}

found! {
    finds_skipped_log_fsync: SkipLogSync in seed 0 by any;
    finds_acknowledgement_before_commit: AcknowledgeEarly in seed 0 by any;
    finds_lost_blob: LoseBlob in seed 0 by any;
    finds_skipped_blob_fsync: SkipContentSync in seed 0 by any;
    finds_blob_on_leader_only: ContentOnLeaderOnly in seed 0 by any;
    finds_collection_of_referenced_blob: SweepBlindly in seed 0 by any;
    finds_reused_uid: ReuseUid in seed 0 by any;
    finds_reused_uid_after_crash: ReuseUidAfterCrash in seed 0 by any;
    finds_duplicated_retry: RetryBlindly in seed 0 by any;
    finds_follower_read: ServeFollowerReads in seed 0 by any;
    finds_non_atomic_move: MoveInTwoSteps in seed 0 by any;
    finds_unreported_expunge: SwallowExpunge in seed 0 by any;
    finds_fourth_voter: PromoteFirst in seed 1 by any;
    finds_pack_that_was_not_read_back: SkipReadBack in seed 9 by any;
    finds_early_deletion_of_a_pack: DeleteEarly in seed 0 by any;
    finds_lost_event: LoseEvent in seed 0 by saying(&["the replay"]);
    finds_reordered_events: ReorderEvents in seed 0 by saying(&["after a later one"]);
    finds_altered_repetition_of_an_event: AlterRepeatedEvent in seed 0 by saying(&["was repeated as"]);
    finds_unconfirmed_events: NeverConfirmEvents in seed 0 by saying(&["did not drain"]);
    finds_skipped_team_member: SkipTeamMember in seed 0 by saying(&["has 0 copies"]);
    finds_retry_under_new_queue_id: RenewQueueId in seed 0 by saying(&["has 2 copies"]);
    finds_retry_under_new_id: RetryUnderNewId in seed 0 by of(Check::Order);
    finds_voter_that_forgets_its_lease: VoteAtOnce in seed 0 by of(Check::Order);
    finds_flags_ordered_by_wall_clock: LastWriteByClock in seed 0 by of(Check::Order);
    finds_copy_that_waits_for_a_node_of_another_group: AskOneHolder in seed 6 by of(Check::Service);
}

/// About one seed in eight removes a node that is receiving a replica, so only the campaign has time for this search.
pub(crate) fn check_change_abandoned_after_promotion() {
    let seed = search(Mutation::AbandonUnchecked, 23, 18..66, any);
    crate::cluster::check_operators([seed]);
}

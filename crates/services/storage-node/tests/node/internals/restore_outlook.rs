use std::time::Duration;

use backup_service::internals::Outlook;
use mailstore::address::Address;
use mailstore::ports::backup::{RestoreProgress, RestoreStage};

#[tokio::test(start_paused = true)]
async fn remaining_time_counts_the_messages_of_unfinished_accounts_once() {
    let outlook = Outlook::default();
    let report = |messages, is_done| {
        let step = outlook.add_to(RestoreProgress {
            address: Address::parse("anna@example.org"),
            messages,
            is_done,
            ..RestoreProgress::default()
        });
        step.outlook.map(|seen| (seen.done, seen.total, seen.remaining.map(|time| time.as_secs())))
    };
    assert_eq!(report(0, false), None, "a restore of one account has no stages");
    outlook.begin(RestoreStage::Mail, 2, 960);
    assert_eq!(report(0, false), Some((0, 2, None)));
    tokio::time::advance(Duration::from_secs(10)).await;
    assert_eq!(report(100, false), Some((0, 2, Some(90))));
    tokio::time::advance(Duration::from_secs(10)).await;
    assert_eq!(report(480, true), Some((1, 2, Some(20))));
}

//! Sessions during a rolling upgrade, while some storage nodes run an older version.

use logins::StorageLevel;

use crate::support::{Server, is_ok, tagged};

const LEVELS: [StorageLevel; 4] =
    [StorageLevel::First, StorageLevel::Queries, StorageLevel::Sharing, StorageLevel::Newest];

#[tokio::test(start_paused = true)]
async fn commands_require_their_storage_level() {
    for storage in LEVELS {
        let server = Server::local().with_storage(storage);
        let mut peer = server.selected().await;
        for (needed, command) in [
            (StorageLevel::First, "UID SEARCH ALL"),
            (StorageLevel::Queries, "SORT (SIZE) UTF-8 ALL"),
            (StorageLevel::Sharing, "MYRIGHTS INBOX"),
            (StorageLevel::Newest, "FILTER SIEVE DELIVERY ALL"),
            (StorageLevel::Newest, "SETMETADATA INBOX (/shared/imapsieve/script \"main\")"),
        ] {
            let reply = peer.command("a", command).await;
            assert_eq!(is_ok(&reply), storage >= needed, "{storage:?}: {reply:?}");
        }
    }
}

/// An older storage node would treat it as an ordinary annotation.
#[tokio::test(start_paused = true)]
async fn virtual_mailboxes_require_storage_support() {
    let server = Server::local().with_storage(StorageLevel::Queries);
    let mut peer = server.logged_in().await;
    assert!(is_ok(&peer.command("a", "CREATE All").await));
    let set = "SETMETADATA All (/private/vendor/facteur/search \"ALL\")";
    let reply = peer.command("b", set).await;
    assert!(tagged(&reply).starts_with("b NO [UNAVAILABLE] "), "{reply:?}");
    let other = "SETMETADATA All (/private/comment \"ALL\")";
    assert!(is_ok(&peer.command("c", other).await));
}

/// Names resolve to other accounts only once the storage supports sharing.
#[tokio::test(start_paused = true)]
async fn all_names_are_personal_without_sharing_support() {
    for storage in LEVELS {
        let server = Server::local().with_storage(storage);
        let mut peer = server.logged_in().await;
        let reply = peer.command("a", "CREATE \"Other Users/ada@example.org/Work\"").await;
        assert_eq!(is_ok(&reply), storage < StorageLevel::Sharing, "{storage:?}: {reply:?}");
    }
}

/// RFC 9208 §7: a quota lists at least one resource. Current storage nodes always limit mailboxes.
#[tokio::test(start_paused = true)]
async fn no_quota_root_without_limits() {
    let server = Server::local().with_storage(StorageLevel::Queries);
    let mut peer = server.logged_in().await;
    let reply = peer.command("a", "GETQUOTAROOT INBOX").await;
    assert_eq!(reply, ["* QUOTAROOT INBOX", "a OK Listed"]);
    let reply = peer.command("b", "GETQUOTA \"\"").await;
    assert!(tagged(&reply).starts_with("b NO [NONEXISTENT] "), "{reply:?}");
}

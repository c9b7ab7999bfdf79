//! ESEARCH (RFC 7377): how it finds mailboxes, also while they change.

use mailstore::command::{Command, MailboxCommand};
use mailstore::name::MailboxName;

use crate::support::{Server, is_ok};

#[tokio::test(start_paused = true)]
async fn mailbox_deleted_during_search_is_omitted() {
    for (keys, gone) in [("ALL", "Archive"), ("1:*", "Archive"), ("1:*", "Sent")] {
        let server = Server::local();
        let mut peer = server.logged_in().await;
        for mailbox in ["Archive", "Sent"] {
            let appended = peer.command("a", &format!("APPEND {mailbox} {{1+}}\r\nx")).await;
            assert!(is_ok(&appended), "{appended:?}");
        }
        let search = format!("ESEARCH IN (personal) RETURN (COUNT) {keys}");
        let all = peer.command("s", &search).await;
        assert_eq!(all.len(), 3, "{all:?}");
        let name = MailboxName::parse(gone).expect("a name");
        server.store.race_next_search(Command::Mailbox(MailboxCommand::Delete { name }));
        let left = peer.command("s", &search).await;
        assert!(is_ok(&left) && left.len() == 2, "{gone}: {left:?}");
        assert!(!left[0].contains(gone), "{left:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn few_named_mailboxes_are_looked_up_without_the_tree() {
    let server = Server::local();
    let mut peer = server.logged_in().await;
    for mailbox in ["INBOX", "Archive", "Sent"] {
        let appended = peer.command("a", &format!("APPEND {mailbox} {{1+}}\r\nx")).await;
        assert!(is_ok(&appended), "{appended:?}");
    }
    let start = server.store.calls();
    let few = peer.command("s", "ESEARCH IN (mailboxes (Sent inbox Missing)) ALL").await;
    let between = server.store.calls();
    let many = peer.command("s", "ESEARCH IN (mailboxes (Sent inbox Missing Gone Lost)) ALL").await;
    assert!(is_ok(&few) && few.len() == 3, "{few:?}");
    assert_eq!(few, many);
    // Three lookups take the place of one read of the tree.
    assert_eq!(between - start - 3, server.store.calls() - between - 1);
}

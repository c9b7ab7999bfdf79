//! ESEARCH of mailboxes that change concurrently (RFC 7377).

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

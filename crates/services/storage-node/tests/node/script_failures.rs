//! Notices to users about failing scripts.

use mailstore::ports::ScriptAdministration;
use mailstore::script::ScriptName;

use crate::filtering::{activate_as, deliver_to, world_of};
use crate::slots_fixture::until;
use crate::support::{DEMO, by_address, mail, mailbox_id, uid, uids_in};

#[tokio::test(start_paused = true)]
async fn user_is_notified_once_a_day_per_failing_script() {
    let (world, mut session) = world_of(&[]).await;
    let failing = async {
        // The second failure of the first script causes no notice.
        for (number, script, messages) in [(1, "first", 2), (2, "first", 3), (3, "second", 5)] {
            activate_as(&mut session, script, "require \"include\";\ninclude \"missing\";").await;
            deliver_to(&world, DEMO, number, &mail("news", "text")).await;
            until("each delivery and notice has arrived", async || {
                (uids_in(&session, "INBOX").await.len() == messages).then_some(())
            })
            .await;
        }
    };
    world.with_maintenance(failing).await;
    let mailbox = mailbox_id(&session, "INBOX").await;
    let read = async |number| {
        let notice = session.content(mailbox, uid(number)).await.expect("content");
        String::from_utf8(notice.expect("a message")).expect("ASCII")
    };
    assert!(read(5).await.contains("Your mail filter \"second\" failed"));
    let notice = read(2).await;
    for part in [
        "\r\nTo: <demo@example.org>\r\n",
        "\r\nSubject: Your mail filter \"first\" failed\r\n",
        "failed at line 2:\r\n\r\nThe included script \"missing\" does not exist.\r\n",
        "is in your INBOX",
    ] {
        assert!(notice.contains(part), "{part:?} in {notice}");
    }
    let list = world.router().script_list(&by_address(DEMO)).await;
    let failures = list.expect("a list").failures;
    let first = ScriptName::parse("first").expect("a name");
    // The script was replaced before its last failure.
    assert_eq!(failures.get(&first).map(|failure| failure.line), Some(2));
    assert_eq!(failures.len(), 2);
}

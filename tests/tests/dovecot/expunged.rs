//! COPY and MOVE of a message that another session has expunged (RFC 2180 §4.4.1).

use cluster_tests::stand_in::Target;
use cluster_tests::{Access, Imap, Server};

fn check_refusals(access: &Access, destination: &str) {
    let (mut first, mut second) = (Imap::login(access), Imap::login(access));
    first.append_all("INBOX", &vec![b"Subject: x\r\n\r\nx\r\n".to_vec(); 3]);
    first.ok("SELECT INBOX");
    second.ok("SELECT INBOX");
    for verb in ["COPY", "MOVE"] {
        first.ok("STORE 1 +FLAGS (\\Deleted)");
        first.ok("EXPUNGE");
        let response = second.refused(format!("{verb} 1:2 \"{destination}\""));
        assert!(response.text.starts_with("[EXPUNGEISSUED]"), "{verb}: {response:?}");
        assert!(response.lines().contains(&"1 EXPUNGE".to_owned()), "{verb}: {response:?}");
        assert_eq!(first.count(&format!("\"{destination}\"")), 0, "{verb}");
    }
    second.ok(format!("COPY 1 \"{destination}\""));
    second.ok(format!("MOVE 1 \"{destination}\""));
}

#[test]
fn copy_and_move_of_an_expunged_message_fail_as_in_dovecot() {
    let (server, dovecot) = (Server::start(), Target::dovecot());
    for access in [server.access(), dovecot.access()] {
        Imap::login(access).ok("CREATE Work");
        check_refusals(access, "Work");
    }
    let access = server.access();
    let mut owner = Imap::login_as(access, &access.other_user);
    owner.ok("CREATE Team");
    owner.ok(format!("SETACL Team {} lrswit", access.user));
    check_refusals(access, &format!("Other Users/{}/Team", access.other_user));
}

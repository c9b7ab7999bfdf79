//! Aliases that several users of a source share (docs/operate/identity.md, "Shared aliases").

use super::*;

pub(super) const USERS: [&str; 5] =
    ["ann@example.org", "ben@example.org", "cleo@example.org", "dan@example.org", "eve@example.org"];

const INFO: &str = "info@example.org";
const SALES: &str = "sales@example.org";

/// The alias of each user; empty for none.
pub(super) type Aliases = [&'static str; USERS.len()];

/// Checks a server whose source gets its users from `set_aliases`, with the password of [`HASH`].
pub(super) fn check(server: &Server, set_aliases: impl Fn(Aliases)) {
    let mut sent = 0;
    let mut send = |alias: &str| {
        sent += 1;
        let message = mail::message(&format!("Letter {sent}"), "for several users");
        let replies = lmtp::deliver(server.access().lmtp, &[alias.to_owned()], &message);
        replies.expect("a reply").concat()
    };
    let assert_copies = |expected: [u64; USERS.len()]| {
        wait::until("empty queues", || {
            let is_empty = |team| !server.admin_ok(&["queue", "list", team]).contains("ada@example.net");
            (is_empty(INFO) && is_empty(SALES)).then_some(())
        });
        assert_eq!(USERS.map(|user| messages_of(server, user, "Hello world!")), expected);
    };

    // Only Cleo has an account, which has taken her alias.
    set_aliases([INFO, INFO, SALES, SALES, ""]);
    assert_eq!(login(server, USERS[2], "Hello world!"), "OK");
    let listed = server.admin_ok(&["alias", "list", USERS[2]]);
    assert!(listed.contains(SALES), "{listed}");
    for alias in [INFO, SALES] {
        let reply = send(alias);
        assert!(reply.starts_with("250"), "{alias}: {reply}");
    }
    assert_copies([1, 1, 1, 1, 0]);

    for (aliases, expected) in [
        ([INFO, INFO, SALES, SALES, SALES], [1, 1, 2, 2, 1]),
        ([INFO, INFO, "", SALES, SALES], [1, 1, 2, 3, 2]),
        ([INFO, INFO, "", "", SALES], [1, 1, 2, 3, 3]),
    ] {
        set_aliases(aliases);
        let reply = send(SALES);
        assert!(reply.starts_with("250"), "{aliases:?}: {reply}");
        assert_copies(expected);
    }
    set_aliases([INFO, INFO, "", "", ""]);
    let reply = send(SALES);
    assert!(reply.starts_with("550"), "{reply}");
}

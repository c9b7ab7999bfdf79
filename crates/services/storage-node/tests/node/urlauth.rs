//! URLAUTH (RFC 4467): who may read a message of another account by URL. Tested on one node, and on three, where the
//! accounts have different leaders.

use bytes::Bytes;
use futures::TryStreamExt;
use mailstore::command::MailboxCommand;
use mailstore::ports::{Caller, Mail};
use mailstore::query::{ContentRange, ReadPermit};
use mailstore::time::Timestamp;
use mailstore::urlauth::{AccessKey, AccessKeyChange, UrlAuth, UrlAuthAudience};
use mailstore::{AccountId, Rejection, StoreError};
use simulation::{Session, World, WorldOptions};

use crate::support::{DEMO, PASSWORD, address, inbox, mail, name, no_flags, uid};

const FRIEND: &str = "friend@example.org";
const SUBMISSION: &str = "submission@example.org";

/// Returns a world in which the first of three sessions has a message in its INBOX.
async fn world(machines: usize) -> (World, [Session; 3]) {
    let mut world = World::new(&WorldOptions { machines, ..WorldOptions::single(1) });
    for name in world.names().to_vec() {
        world.machine_mut(&name).options.node.submission_users = [address(SUBMISSION)].into();
    }
    world.boot_all().await.expect("the nodes boot");
    for account in [DEMO, FRIEND, SUBMISSION] {
        world.add_account(account, PASSWORD).await.expect("an account");
    }
    let login = |user| world.session(user, PASSWORD);
    let mut owner = login(DEMO).await.expect("a login");
    let friend = login(FRIEND).await.expect("a login");
    let submission = login(SUBMISSION).await.expect("a login");
    let appended = owner.append(&inbox(), &mail("one", "text"), no_flags()).await;
    appended.expect("appended");
    (world, [owner, friend, submission])
}

fn link(audience: UrlAuthAudience) -> UrlAuth {
    UrlAuth {
        text: "imap://demo@example.com/INBOX/;uid=1;urlauth=...".to_owned(),
        mailbox: inbox(),
        uid_validity: None,
        uid: uid(1),
        expires: None,
        audience,
    }
}

/// Returns what a session reads through a URLAUTH URL of that account.
async fn read(session: &Session, owner: AccountId, (link, token): (&UrlAuth, &Bytes)) -> Option<Vec<u8>> {
    let caller = Caller { owner, ..session.caller.clone() };
    let opened = session.router.resolve_urlauth(&caller, link, token).await;
    let linked = opened.expect("a response")?;
    assert!(linked.message.summary.is_some());
    let permit = ReadPermit::of(std::slice::from_ref(&linked.message)).expect("a permit");
    let whole = vec![ContentRange { uid: link.uid, offset: 0, length: u32::MAX }];
    let chunks = session.router.content_by_permit(&caller, linked.mailbox, permit, whole);
    let chunks: Vec<_> = chunks.await.expect("a stream").try_collect().await.expect("read");
    Some(chunks.iter().flat_map(|chunk| chunk.bytes.to_vec()).collect())
}

#[tokio::test(start_paused = true)]
async fn url_grants_one_message_to_its_audience() {
    for machines in [1, 3] {
        let (world, sessions) = world(machines).await;
        let [owner, friend, _] = &sessions;
        let account = owner.caller.actor;
        for (audience, expected) in [
            (UrlAuthAudience::AnyAuthenticated, [true, true, true]),
            (UrlAuthAudience::User(friend.caller.actor), [false, true, false]),
            (UrlAuthAudience::Submission, [false, false, true]),
        ] {
            let link = link(audience);
            let token = owner.router.sign_urlauth(&owner.caller, &link).await.expect("signed");
            for (session, may_read) in sessions.iter().zip(expected) {
                // The owner's leader needs its router to look up the reader's account.
                let found = world.with_maintenance(read(session, account, (&link, &token))).await;
                assert_eq!(found, may_read.then(|| mail("one", "text")), "{audience:?}");
            }
        }
        // It grants nothing else, and nobody can sign URLs for another user's mail.
        let visitor = Caller { owner: account, ..friend.caller.clone() };
        let tree = friend.router.mailbox_tree(&visitor, None).await;
        assert_eq!(tree.map(drop), Err(StoreError::Unauthorized));
        let signed = friend.router.sign_urlauth(&visitor, &link(UrlAuthAudience::AnyAuthenticated)).await;
        assert_eq!(signed, Err(StoreError::Unauthorized));
    }
}

#[tokio::test(start_paused = true)]
async fn invalid_url_yields_nothing() {
    let (_world, [mut owner, mut friend, _]) = world(1).await;
    let appended = friend.append(&inbox(), &mail("two", "text"), no_flags()).await;
    appended.expect("appended");
    let account = owner.caller.actor;
    let good = link(UrlAuthAudience::AnyAuthenticated);
    let sign = async |owner: &Session, link: &UrlAuth| owner.router.sign_urlauth(&owner.caller, link).await;
    let token = sign(&owner, &good).await.expect("signed");
    assert!(read(&friend, account, (&good, &token)).await.is_some());
    let over = UrlAuth { expires: Some(Timestamp(1)), ..good.clone() };
    let gone = UrlAuth { uid: uid(2), ..good.clone() };
    for link in [over, gone] {
        let token = sign(&owner, &link).await.expect("signed");
        assert_eq!(read(&friend, account, (&link, &token)).await, None, "{link:?}");
    }
    let missing = UrlAuth { mailbox: name("missing"), ..good.clone() };
    let refused = Err(StoreError::Rejected(Rejection::NoSuchMailbox));
    assert_eq!(sign(&owner, &missing).await, refused);
    assert_eq!(read(&friend, account, (&missing, &token)).await, None);
    for (account, token) in [
        (account, Bytes::new()),
        (account, token.slice(1..)),
        // A mailbox without an access key accepts no token.
        (friend.caller.actor, sasl::urlauth_token(&AccessKey::default(), &good)),
        (AccountId([9; 16]), token.clone()),
    ] {
        assert_eq!(read(&friend, account, (&good, &token)).await, None);
    }
    // RESETKEY: the caller cannot choose the new key.
    let reset = MailboxCommand::ChangeAccessKey(AccessKeyChange::Replace {
        mailbox: inbox(),
        key: AccessKey([7; 32]),
    });
    owner.mailbox(reset).await.expect("changed");
    assert_eq!(read(&friend, account, (&good, &token)).await, None);
    let guessed = sasl::urlauth_token(&AccessKey([7; 32]), &good);
    assert_eq!(read(&friend, account, (&good, &guessed)).await, None);
    let token = sign(&owner, &good).await.expect("signed");
    assert!(read(&friend, account, (&good, &token)).await.is_some());
}

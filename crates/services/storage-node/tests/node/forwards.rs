//! Forwards and vacation replies, beside the user's own script.

use std::time::Duration;

use mailstore::StoreError;
use mailstore::forwarding::{Forward, ForwardingError, Vacation};
use mailstore::ports::{Administration, ForwardingAdministration, MtaDirectory};

use crate::filtering::{activate, filter_with, put};
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::slots_fixture::until;
use crate::support::{PASSWORD, address, by_address, uids_in};
use crate::teams::{ANNA, BEN, INFO, OUTSIDE, Office, SALES, targets};

const UNICODE_USER: &str = "anna@bücher.example";
const ASCII_USER: &str = "anna@xn--bcher-kva.example";

pub(crate) async fn forward(
    office: &Office,
    from: &str,
    to: &[&str],
    keeps_copy: bool,
) -> Result<(), StoreError> {
    office.router.forward_set(&by_address(from), Forward { targets: targets(to), keeps_copy }).await
}

pub(crate) fn vacation(subject: &str, text: &str) -> Vacation {
    Vacation { subject: Some(subject.to_owned()), text: text.to_owned(), start: None, end: None }
        .checked()
        .expect("valid")
}

#[tokio::test(start_paused = true)]
async fn script_keeps_its_filters_and_redirects_beside_a_forward() {
    let mut office =
        Office::with(|machine| machine.filter = filter_with(&[], |options| options.run.redirects_max = 1))
            .await;
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    activate(
        &mut session,
        r#"require ["fileinto", "mailbox"]; fileinto :create "News"; redirect "own@example.net";"#,
    )
    .await;
    forward(&office, ANNA, &[OUTSIDE, "dan@example.net"], true).await.expect("a forward");
    office.send("A", &[ANNA]).await;
    assert_eq!(office.smarthost.recipients(), [OUTSIDE, "dan@example.net", "own@example.net"]);
    forward(&office, ANNA, &[OUTSIDE], false).await.expect("a forward");
    office.send("B", &[ANNA]).await;
    assert_eq!((office.sent().len(), uids_in(&session, "News").await), (4, vec![1]));

    // A forward that fails keeps the message.
    forward(&office, ANNA, &["nobody@example.net"], false).await.expect("a forward");
    office.send("C", &[ANNA]).await;
    assert_eq!(uids_in(&session, "INBOX").await, [1]);
}

#[tokio::test(start_paused = true)]
async fn forward_that_cannot_work_is_refused() {
    let office = Office::new().await;
    forward(&office, ANNA, &[BEN], false).await.expect("a forward");
    assert_eq!(
        forward(&office, BEN, &["anna+x@example.org"], true).await,
        Err(ForwardingError::Circular.into())
    );
    let office = Office::with(|machine| machine.smarthost = None).await;
    assert_eq!(
        office.served(forward(&office, ANNA, &[OUTSIDE], true)).await,
        Err(ForwardingError::NoSmarthost.into())
    );
    assert_eq!(forward(&office, ANNA, &[], true).await, Ok(()));
    let office =
        Office::with(|machine| machine.filter = filter_with(&[], |options| options.run.redirects_max = 0))
            .await;
    assert_eq!(forward(&office, ANNA, &[BEN], true).await, Err(ForwardingError::SwitchedOff.into()));
}

#[tokio::test(start_paused = true)]
async fn vacation_replies_once_within_its_period_in_place_of_the_script() {
    let mut office = Office::new().await;
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    activate(&mut session, r#"require "vacation-seconds"; vacation :seconds 0 "By script.";"#).await;
    let (hour, now) = (Duration::from_hours(1), replicas::Environment::now(&*office.world.clock()));
    let period = Vacation {
        start: Some(now.after(hour)),
        end: Some(now.after(3 * hour)),
        ..vacation("Away", "By portal.")
    };
    office.router.vacation_set(&by_address(ANNA), Some(period)).await.expect("set");
    for id in ["A", "B", "C", "D"] {
        office.send(id, &[ANNA]).await;
        office.wait(hour).await;
    }
    let texts: Vec<_> =
        office.sent().iter().map(|reply| reply.lines().last().unwrap_or_default().to_owned()).collect();
    assert_eq!(texts, ["By script.", "By portal.", "By script."]);
    assert_eq!(office.stored(&[ANNA]).await, [4]);
}

#[tokio::test(start_paused = true)]
async fn vacation_text_stays_text() {
    let mut office = Office::new().await;
    let text = "\"; redirect \"eve@example.net\"; #\\\n${hex:41} \\\"\n.\nBcc: eve@example.net";
    for subject in ["\"; discard; #\\", "=?utf-8?q?=0D=0ABcc:_eve?=", "Grüße =?x?="] {
        office.router.vacation_set(&by_address(ANNA), Some(vacation(subject, text))).await.expect("set");
        office.send(subject, &[ANNA]).await;
        let reply = office.sent().pop().expect("a reply");
        let (header, body) = reply.split_once("\r\n\r\n").expect("a body");
        let found = mail_message::entity::fields_named(reply.as_bytes(), "Subject").map(|field| field.text());
        assert_eq!(found.collect::<Vec<_>>(), [subject]);
        assert!(!header.contains("\nBcc"), "{header}");
        assert_eq!(body.trim_end(), text.replace('\n', "\r\n"));
    }
    assert_eq!(
        (office.smarthost.recipients(), office.stored(&[ANNA]).await),
        (vec!["ada@example.com".to_owned(); 3], vec![3])
    );
}

async fn office_with_unicode_user() -> Office {
    let office = Office::new().await;
    let added = office.world.add_account(UNICODE_USER, PASSWORD);
    added.await.expect("an account");
    office
}

/// RFC 6531 §3.2.
#[tokio::test(start_paused = true)]
async fn forward_names_a_unicode_domain_by_its_a_labels() {
    let mut office = office_with_unicode_user().await;
    forward(&office, UNICODE_USER, &[OUTSIDE], false).await.expect("a forward");
    office.send("A", &[ASCII_USER]).await;
    let sent = office.sent();
    let head = format!("Delivered-To: {ASCII_USER}\r\nX-Sieve-Redirected-From: {ASCII_USER}\r\n");
    assert!(matches!(&sent[..], [copy] if copy.starts_with(&head)), "{sent:?}");

    // A message that comes back is kept, also if an earlier version has forwarded it.
    for (number, spelling) in [ASCII_USER, UNICODE_USER].into_iter().enumerate() {
        let message = format!(
            "Received: by mta id B{number}\r\nX-Sieve-Redirected-From: {spelling}\r\n\r\n{number}\r\n"
        );
        office.receive(&message, &[ASCII_USER]).await;
    }
    assert_eq!(office.sent().len(), 1);
    assert_eq!(office.stored(&[UNICODE_USER]).await, [2]);
}

/// RFC 6531 §3.2.
#[tokio::test(start_paused = true)]
async fn mail_of_scripts_names_unicode_domains_by_their_a_labels() {
    let mut office = office_with_unicode_user().await;
    office.sender = "ada@müller.example";
    office
        .router
        .alias_add(&by_address(UNICODE_USER), address("shop@bücher.example"))
        .await
        .expect("an alias");
    let mut session = office.world.session(UNICODE_USER, PASSWORD).await.expect("a login");
    let script = r#"require ["vacation", "enotify"];
        vacation :from "shop@bücher.example" "Away.";
        notify :from "shop@bücher.example" "mailto:ada@m%C3%BCller.example";"#;
    activate(&mut session, script).await;
    office.send("A", &[ASCII_USER]).await;
    activate(&mut session, r#"require "reject"; reject "Désolée.";"#).await;
    office.send("B", &[ASCII_USER]).await;
    let sent = office.sent();
    assert_eq!(sent.len(), 3, "{sent:?}");
    for (message, author) in sent.iter().zip(["shop", "shop", "anna"]) {
        let fields = format!("From: {author}@xn--bcher-kva.example\r\nTo: ada@xn--mller-kva.example\r\n");
        assert!(message.is_ascii() && message.contains(&fields), "{message}");
    }
}

#[tokio::test(start_paused = true)]
async fn redirects_to_both_spellings_of_an_address_send_one_copy() {
    let mut office = Office::new().await;
    let mut session = office.world.session(ANNA, PASSWORD).await.expect("a login");
    let script = r#"redirect "info@müller.example"; redirect "info@xn--mller-kva.example";"#;
    activate(&mut session, script).await;
    office.send("A", &[ANNA]).await;
    assert_eq!(office.smarthost.recipients(), ["info@xn--mller-kva.example"]);
}

#[tokio::test(start_paused = true)]
async fn user_may_send_as_both_spellings_of_their_address() {
    let office = office_with_unicode_user().await;
    for spelling in [ASCII_USER, UNICODE_USER] {
        let logins = office.served(office.router.sender_logins(&address(spelling).into())).await;
        assert_eq!(logins, Ok(vec![address(UNICODE_USER)]), "{spelling}");
    }
}

#[tokio::test(start_paused = true)]
async fn script_sends_only_as_an_address_that_its_user_may_send_as() {
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA, BEN]).await.expect("a team");
    office.team(SALES, &[ANNA]).await.expect("a team");
    office.router.alias_add(&by_address(BEN), address("benjamin@example.org")).await.expect("an alias");
    let mut session = office.world.session(BEN, PASSWORD).await.expect("a login");
    for (from, expected) in [
        (ANNA, BEN),
        (SALES, BEN),
        ("director@example.org", BEN),
        (OUTSIDE, BEN),
        (INFO, INFO),
        ("benjamin@example.org", "benjamin@example.org"),
        ("ben+away@example.org", "ben+away@example.org"),
    ] {
        let script = format!(
            r#"require ["vacation", "enotify"]; vacation :from "{from}" "Away."; notify :from "{from}" "mailto:{OUTSIDE}";"#
        );
        activate(&mut session, &script).await;
        let earlier = office.sent().len();
        office.send(&earlier.to_string(), &[BEN]).await;
        let sent = office.sent().split_off(earlier);
        assert_eq!(sent.len(), 2, "{from}: {sent:?}");
        for message in sent {
            assert!(message.lines().any(|line| line == format!("From: {expected}")), "{from}: {message}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn redirect_gains_only_an_author_that_its_user_may_send_as() {
    const AUTHOR: &str = "ada@example.com";
    let mut office = Office::new().await;
    office.team(INFO, &[ANNA, BEN]).await.expect("a team");
    let mut session = office.world.session(BEN, PASSWORD).await.expect("a login");
    let rewrite = |from: &str| format!(r#"deleteheader "From"; addheader "From" "{from}";"#);
    for (edit, expected) in [
        (rewrite(ANNA), BEN),
        (format!(r#"addheader :last "from" "{ANNA}";"#), BEN),
        (rewrite(INFO), INFO),
        (r#"addheader "X-Seen" "yes";"#.to_owned(), AUTHOR),
    ] {
        activate(&mut session, &format!(r#"require "editheader"; {edit} redirect "{OUTSIDE}";"#)).await;
        let earlier = office.sent().len();
        let message =
            format!("Received: by mta id {earlier}\r\nFrom: {AUTHOR}\r\nSubject: News\r\n\r\nText\r\n");
        office.receive(&message, &[BEN]).await;
        let sent = office.sent().split_off(earlier);
        assert_eq!(sent.len(), 1, "{edit}: {sent:?}");
        let authors: Vec<_> =
            sent[0].lines().filter(|line| line.to_lowercase().starts_with("from:")).collect();
        assert_eq!(authors.join("\n"), format!("From: {expected}"), "{edit}");
        assert!(sent[0].contains("Subject: News\r\n") && sent[0].contains("\r\n\r\nText\r\n"), "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn redirect_with_a_new_body_does_not_keep_the_author() {
    let mut office = Office::new().await;
    let mut session = office.world.session(BEN, PASSWORD).await.expect("a login");
    let edits = [r#"replace "Pay me";"#, r#"deleteheader "From";"#];
    for (number, edit) in edits.into_iter().enumerate() {
        let script = format!(r#"require ["editheader", "replace"]; {edit} redirect "{OUTSIDE}";"#);
        activate(&mut session, &script).await;
        let message =
            format!("Received: by mta id {number}\r\nFrom: {ANNA}\r\nSubject: News\r\n\r\nText\r\n");
        office.receive(&message, &[BEN]).await;
        assert_eq!(authors(&office.sent()[number]), [BEN], "{edit}");
    }
}

#[tokio::test(start_paused = true)]
async fn redirect_of_a_stored_message_names_only_a_permitted_author() {
    let office = Office::new().await;
    office.team(INFO, &[ANNA, BEN]).await.expect("a team");
    let mut session = office.world.session(BEN, PASSWORD).await.expect("a login");
    put(&mut session, "out", &format!(r#"require "copy"; redirect :copy "{OUTSIDE}";"#)).await;
    office.world.start_proxy(PROXY);
    let work = async {
        let mut client = ImapClient::log_in(&office.world, BEN).await;
        client.ok("SETMETADATA INBOX (/shared/imapsieve/script \"out\")").await;
        let cases = [(ANNA, BEN), ("\"anna@example.org\"", BEN), (INFO, INFO), (BEN, BEN)];
        for (number, (from, expected)) in cases.into_iter().enumerate() {
            let message = format!("From: {from}\r\nSubject: News\r\n\r\nText\r\n");
            client.ok(&format!("APPEND INBOX {{{}+}}\r\n{message}", message.len())).await;
            let sent = until("a redirect", async || office.sent().get(number).cloned()).await;
            assert_eq!(authors(&sent), [expected], "{from}");
            assert_eq!(sent.contains(&format!("X-Original-From: {from}\r\n")), from != expected, "{sent}");
            assert!(sent.ends_with("Subject: News\r\n\r\nText\r\n"), "{sent}");
        }
        client.ok("SELECT INBOX").await;
        client.ok("FILTER SIEVE PERSONAL out 1").await;
        let sent = until("a redirect", async || office.sent().get(cases.len()).cloned()).await;
        assert_eq!(authors(&sent), [BEN]);
    };
    office.world.with_maintenance(work).await;
}

/// Returns the `From` fields in the header of a message.
fn authors(message: &str) -> Vec<&str> {
    let header = message.lines().take_while(|line| !line.is_empty());
    header.filter_map(|line| line.strip_prefix("From: ")).collect()
}

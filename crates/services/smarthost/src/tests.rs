//! Sessions with a scripted server.

mod security;

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use mailstore::outgoing::{DeliverBy, DsnNotify, DsnReturn, OutgoingMail, OutgoingRecipient};
use mailstore::ports::DeliveryContent;
use mailstore::time::Timestamp;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};

use crate::client::{Credentials, Protocol, Security, SmtpClient};
use crate::error::{ErrorKind, SmarthostError};
use crate::port::{Connection, Message, RecipientResult, Refusal, RefusalStage};
use crate::transaction::SmtpConnection;

const NOW: Timestamp = Timestamp(1_700_000_000_000);

/// The usual start of a transcript.
const GREETING: &str = "S: 220 mx.example.org ESMTP\nC: EHLO mail.example.org\n";

fn client() -> SmtpClient {
    SmtpClient {
        protocol: Protocol::Smtp,
        host: "localhost".to_owned(),
        port: 25,
        security: Security::None,
        credentials: None,
        host_name: "mail.example.org".to_owned(),
    }
}

fn mail(recipients: &[&str]) -> OutgoingMail {
    let recipients = recipients.iter().map(|address| OutgoingRecipient {
        address: (*address).to_owned(),
        reports: None,
        original: None,
        account: None,
    });
    OutgoingMail {
        sender: "ada@example.org".to_owned(),
        recipients: recipients.collect(),
        reported: None,
        envelope_id: None,
        deliver_by: None,
        head: Bytes::new(),
        content: DeliveryContent::Inline(Bytes::new()),
        notify_owner: false,
        fallback: None,
        expansion: None,
        submission: None,
    }
}

fn message<'a>(mail: &'a OutgoingMail, pieces: &[&'static str]) -> Message<'a> {
    let pieces: Vec<_> = pieces.iter().map(|piece| Ok(Bytes::from(*piece))).collect();
    Message {
        mail,
        size: 100,
        is_international: false,
        now: NOW,
        content: futures::stream::iter(pieces).boxed(),
    }
}

/// Sends the `S:` lines and expects the `C:` lines, then disconnects.
async fn play(stream: DuplexStream, dialogue: &str) {
    let mut stream = BufReader::new(stream);
    for line in dialogue.lines() {
        match line.split_at(3) {
            ("S: ", sent_line) => {
                let sent_line = format!("{sent_line}\r\n");
                stream.write_all(sent_line.as_bytes()).await.expect("a client");
            }
            (_, expected) => {
                let mut received = String::new();
                stream.read_line(&mut received).await.expect("text");
                assert_eq!(received.strip_suffix("\r\n"), Some(expected), "{dialogue}");
            }
        }
    }
}

/// Connects to a server that follows this transcript, and runs `work` on the connection.
async fn with<T>(
    client: &SmtpClient,
    dialogue: &str,
    work: impl AsyncFnOnce(SmtpConnection) -> T,
) -> Result<T, SmarthostError> {
    let (near, far) = tokio::io::duplex(64 * 1024);
    let used = async {
        let connection = client.open(Box::new(near)).await?;
        Ok(work(connection).await)
    };
    let ((), used) = tokio::join!(play(far, dialogue), used);
    used
}

/// Sends a message in chunks to a server that follows this transcript after the greeting.
async fn answers(mail: &OutgoingMail, pieces: &[&'static str], dialogue: &str) -> Vec<RecipientResult> {
    let dialogue = format!("{GREETING}{dialogue}");
    let message = message(mail, pieces);
    let client = client();
    let sent = with(&client, &dialogue, async |mut connection| connection.send(message).await);
    sent.await.expect("a connection").expect("answers")
}

fn taken(reports: bool) -> RecipientResult {
    RecipientResult::Accepted { reports }
}

/// Returns the status codes, with `*` after temporary failures.
fn shown(answers: &[RecipientResult]) -> Vec<String> {
    let shown = answers.iter().map(|answer| match answer {
        RecipientResult::Accepted { .. } => "taken".to_owned(),
        RecipientResult::Deferred(refusal) => format!("{}*", refusal.status),
        RecipientResult::Refused(refusal) => refusal.status.clone(),
    });
    shown.collect()
}

/// RFC 5321 §3.3.
#[tokio::test(start_paused = true)]
async fn each_recipient_gets_a_separate_result() {
    let mail = mail(&["eve@example.net", "bob@example.net", "joe@example.net", "<x>"]);
    let dialogue = "S: 250-mx.example.org at your service\nS: 250 PIPELINING\n\
                    C: MAIL FROM:<ada@example.org>\nC: RCPT TO:<eve@example.net>\n\
                    C: RCPT TO:<bob@example.net>\nC: RCPT TO:<joe@example.net>\n\
                    S: 250 Ok\nS: 250 2.1.5 Ok\nS: 550-5.1.1 There is\nS: 550 5.1.1 no Bob\nS: 450 busy\n\
                    C: DATA\nS: 354 Go on\nC: Subject: x\nC: \nC: ..dot\nC: .\nS: 250 2.0.0 queued as 7F";
    let answers = answers(&mail, &["Subject: x\r\n\r", "\n.dot\r\n"], dialogue).await;
    assert_eq!(shown(&answers), ["taken", "5.1.1", "4.0.0*", "5.1.3"]);
    let RecipientResult::Refused(Refusal { reply: Some(reply), .. }) = &answers[1] else {
        panic!("{answers:?}");
    };
    assert_eq!(reply.to_string(), "550 5.1.1 There is 5.1.1 no Bob");
}

#[tokio::test(start_paused = true)]
async fn refusal_names_its_stage() {
    let mail = mail(&["eve@example.net", "bob@example.net", "<x>"]);
    let dialogue = "S: 250 mx.example.org\nC: MAIL FROM:<ada@example.org>\nS: 250 Ok\n\
                    C: RCPT TO:<eve@example.net>\nS: 554 5.7.1 denied\nC: RCPT TO:<bob@example.net>\nS: 250 Ok\n\
                    C: DATA\nS: 354 Go on\nC: x\nC: .\nS: 554 5.7.1 spam";
    let answers = answers(&mail, &["x"], dialogue).await;
    let stages = answers.iter().map(|answer| match answer {
        RecipientResult::Refused(refusal) => refusal.stage,
        other => panic!("{other:?}"),
    });
    assert_eq!(stages.collect::<Vec<_>>(), [RefusalStage::Envelope, RefusalStage::Data, RefusalStage::Local]);
}

/// RFC 2920 §3.1: a server without PIPELINING gets one command at a time.
#[tokio::test(start_paused = true)]
async fn server_without_extensions_gets_plain_commands() {
    let mut mail = mail(&["eve@example.net"]);
    mail.sender.clear();
    mail.reported = Some(DsnReturn::Full);
    let dialogue = "S: 250 mx.example.org\nC: MAIL FROM:<>\nS: 250 Ok\nC: RCPT TO:<eve@example.net>\nS: 251 Will forward\n\
                    C: DATA\nS: 354 Go on\nC: x\nC: .\nS: 250 Ok";
    assert_eq!(answers(&mail, &["x"], dialogue).await, [taken(false)]);
}

/// RFC 1870 §5, RFC 2852 §4, RFC 3461 §4 and RFC 6152 §2.
#[tokio::test(start_paused = true)]
async fn advertised_extensions_are_used() {
    let mut mail = mail(&["eve@example.net", "bob@example.net"]);
    mail.reported = Some(DsnReturn::Headers);
    mail.envelope_id = Some("a+b c".to_owned());
    mail.deliver_by =
        Some(DeliverBy { time: NOW.after(Duration::from_secs(90)), returns: true, traces: true });
    mail.recipients[0].reports = Some(DsnNotify::NONE);
    mail.recipients[1].reports = Some(DsnNotify(DsnNotify::SUCCESS.0 | DsnNotify::DELAY.0));
    mail.recipients[1].original = Some("rfc822;ada=x@example.org".to_owned());
    let dialogue = "S: 250-mx.example.org\nS: 250-size 10240000\nS: 250-DSN\nS: 250-DELIVERBY 60\nS: 250-8BITMIME\n\
                    S: 250 SMTPUTF8\n\
                    C: MAIL FROM:<ada@example.org> SIZE=100 BODY=8BITMIME RET=HDRS ENVID=a+2Bb+20c BY=90;RT\n\
                    S: 250 Ok\nC: RCPT TO:<eve@example.net> NOTIFY=NEVER\nS: 250 Ok\n\
                    C: RCPT TO:<bob@example.net> NOTIFY=SUCCESS,DELAY ORCPT=rfc822;ada+3Dx@example.org\nS: 250 Ok\n\
                    C: DATA\nS: 354 Go on\nC: ü\nC: .\nS: 250 Ok";
    assert_eq!(answers(&mail, &["ü"], dialogue).await, [taken(true), taken(true)]);
}

/// A rejection of the sender, of DATA or of the message applies to every remaining recipient.
#[tokio::test(start_paused = true)]
async fn transaction_failure_applies_to_all_recipients() {
    let mail = mail(&["eve@example.net", "bob@example.net"]);
    let check = async |replies: &str, expected: [&str; 2]| {
        let dialogue = format!(
            "S: 250-mx\nS: 250 PIPELINING\nC: MAIL FROM:<ada@example.org>\nC: RCPT TO:<eve@example.net>\n\
             C: RCPT TO:<bob@example.net>\n{replies}"
        );
        let answers = answers(&mail, &["x\r\n"], &dialogue).await;
        assert_eq!(shown(&answers), expected, "{replies}");
    };
    check("S: 451 4.3.0 later\nS: 503 MAIL first\nS: 503 MAIL first", ["4.3.0*"; 2]).await;
    check("S: 250 Ok\nS: 550 no\nS: 550 no", ["5.0.0"; 2]).await;
    let data = "S: 250 Ok\nS: 250 Ok\nS: 550 5.1.1 no\nC: DATA\n";
    check(&format!("{data}S: 452 4.3.1 full"), ["4.3.1*", "5.1.1"]).await;
    check(&format!("{data}S: 354 Go on\nC: x\nC: .\nS: 554 5.7.1 spam"), ["5.7.1", "5.1.1"]).await;
}

/// RFC 6531 §3.2: a domain can be converted to ASCII, but a local part cannot.
#[tokio::test(start_paused = true)]
async fn server_without_smtputf8_gets_only_ascii_addresses() {
    let mut mail = mail(&["Eve@BÜCHER.example", "jürgen@example.net"]);
    let transaction = |offered: &str, parameter: &str, recipients: &str| {
        format!(
            "S: 250-mx\nS: 250-PIPELINING\nS: 250 {offered}\nC: MAIL FROM:<ada@example.org>{parameter}\n{recipients}\
             C: DATA\nS: 354 Go on\nC: x\nC: .\nS: 250 Ok"
        )
    };
    let dialogue = transaction("HELP", "", "C: RCPT TO:<Eve@xn--bcher-kva.example>\nS: 250 Ok\nS: 250 Ok\n");
    assert_eq!(shown(&answers(&mail, &["x"], &dialogue).await), ["taken", "5.6.7"]);
    let dialogue = transaction(
        "SMTPUTF8",
        " SMTPUTF8",
        "C: RCPT TO:<Eve@xn--bcher-kva.example>\nC: RCPT TO:<jürgen@example.net>\nS: 250 Ok\nS: 250 Ok\nS: 250 Ok\n",
    );
    assert_eq!(shown(&answers(&mail, &["x"], &dialogue).await), ["taken", "taken"]);
    mail.sender = "jürgen@example.org".to_owned();
    assert_eq!(shown(&answers(&mail, &[], "S: 250 mx").await), ["5.6.7"; 2]);
}

/// RFC 6531 §3.2: the server after the smarthost may lack the extension.
#[tokio::test(start_paused = true)]
async fn unicode_domains_are_sent_as_a_labels_without_smtputf8() {
    let mut mail = mail(&["bob@example.net", "Info@müller.example", "<ü>"]);
    mail.sender = "anna@bücher.example".to_owned();
    mail.recipients[0].original = Some("rfc822;jürgen@bücher.example".to_owned());
    mail.recipients[1].original = Some("rfc822;shop@bücher.example".to_owned());
    let dialogue = "S: 250-mx\nS: 250-DSN\nS: 250 SMTPUTF8\n\
                    C: MAIL FROM:<anna@xn--bcher-kva.example>\nS: 250 Ok\n\
                    C: RCPT TO:<bob@example.net>\nS: 250 Ok\n\
                    C: RCPT TO:<Info@xn--mller-kva.example> ORCPT=rfc822;shop@xn--bcher-kva.example\nS: 250 Ok\n\
                    C: DATA\nS: 354 Go on\nC: x\nC: .\nS: 250 Ok";
    assert_eq!(shown(&answers(&mail, &["x"], dialogue).await), ["taken", "taken", "5.1.3"]);
}

#[tokio::test(start_paused = true)]
async fn lmtp_backend_with_smtputf8_gets_the_original_spelling() {
    let client = SmtpClient { protocol: Protocol::Lmtp, ..client() };
    let mail = mail(&["anna@bücher.example"]);
    let dialogue = "S: 220 old LMTP\nC: LHLO mail.example.org\nS: 250-old\nS: 250 SMTPUTF8\n\
                    C: MAIL FROM:<ada@example.org> SMTPUTF8\nS: 250 Ok\n\
                    C: RCPT TO:<anna@bücher.example>\nS: 250 Ok\n\
                    C: DATA\nS: 354 Go on\nC: x\nC: .\nS: 250 Ok";
    let used = with(&client, dialogue, async |mut connection| connection.send(message(&mail, &["x"])).await);
    let answers = used.await.expect("a connection").expect("answers");
    assert_eq!(shown(&answers), ["taken"]);
}

/// RFC 1870 §4: zero and a missing number announce no limit.
#[tokio::test(start_paused = true)]
async fn connection_reports_the_announced_size_limit() {
    let client = client();
    for (offered, expected) in
        [("SIZE 10240000", Some(10_240_000)), ("SIZE 0", None), ("SIZE", None), ("HELP", None)]
    {
        let dialogue = format!("{GREETING}S: 250-mx\nS: 250 {offered}");
        let limit = with(&client, &dialogue, async |connection| connection.message_bytes_max());
        assert_eq!(limit.await.expect("a connection"), expected, "{offered}");
    }
}

#[tokio::test(start_paused = true)]
async fn unsupported_message_is_not_sent() {
    let mut mail = mail(&["eve@example.net"]);
    // RFC 1870 §6.1.
    assert_eq!(shown(&answers(&mail, &[], "S: 250-mx\nS: 250 SIZE 99").await), ["5.3.4"]);
    // RFC 6152 §3: the transfer is aborted, so nothing is delivered.
    let dialogue = "S: 250 mx\nC: MAIL FROM:<ada@example.org>\nS: 250 Ok\nC: RCPT TO:<eve@example.net>\nS: 250 Ok\n\
                    C: DATA\nS: 354 Go on\nC: x";
    assert_eq!(shown(&answers(&mail, &["x\r\n", "ü\r\n"], dialogue).await), ["5.6.3"]);
    // RFC 2852 §4.
    let mut deliver_by = DeliverBy { time: NOW.after(Duration::from_secs(60)), returns: true, traces: false };
    mail.deliver_by = Some(deliver_by);
    assert_eq!(shown(&answers(&mail, &[], "S: 250 mx").await), ["5.3.3"]);
    deliver_by.time = NOW;
    mail.deliver_by = Some(deliver_by);
    assert_eq!(shown(&answers(&mail, &[], "S: 250-mx\nS: 250 DELIVERBY").await), ["5.4.7"]);
}

#[tokio::test(start_paused = true)]
async fn connection_is_reused_for_several_messages() {
    let mail = mail(&["eve@example.net"]);
    let refused = "C: MAIL FROM:<ada@example.org>\nS: 250 Ok\nC: RCPT TO:<eve@example.net>\nS: 450 busy\n";
    let dialogue =
        format!("{GREETING}S: 250 mx\n{refused}C: RSET\nS: 250 Ok\n{refused}C: RSET\nS: 421 enough\n");
    let client = client();
    let used = with(&client, &dialogue, async |mut connection| {
        for is_ready in [true, false] {
            let answers = connection.send(message(&mail, &[])).await.expect("answers");
            assert_eq!(shown(&answers), ["4.0.0*"]);
            assert_eq!(connection.is_ready().await, is_ready);
        }
    });
    used.await.expect("a connection");
}

/// RFC 2033 §4.2.
#[tokio::test(start_paused = true)]
async fn lmtp_replies_per_recipient_after_data() {
    let client = SmtpClient { protocol: Protocol::Lmtp, ..client() };
    let mail = mail(&["eve@example.net", "bob@example.net", "joe@example.net", "kim@example.net"]);
    let begin = "S: 220 old LMTP\nC: LHLO mail.example.org\nS: 250-old\nS: 250 PIPELINING\n\
                 C: MAIL FROM:<ada@example.org>\nC: RCPT TO:<eve@example.net>\nC: RCPT TO:<bob@example.net>\n\
                 C: RCPT TO:<joe@example.net>\nC: RCPT TO:<kim@example.net>\n\
                 S: 250 Ok\nS: 250 Ok\nS: 550 5.1.1 no Bob\nS: 250 Ok\nS: 250 Ok\n\
                 C: DATA\nS: 354 Go on\nC: x\nC: .\nS: 250 2.0.0 saved\nS: 552 5.2.2 full";
    let check = async |last: &str, expected: &str, stays: bool| {
        let dialogue = format!("{begin}{last}");
        let used = with(&client, &dialogue, async |mut connection| {
            let answers = connection.send(message(&mail, &["x\r\n"])).await.expect("answers");
            assert_eq!(shown(&answers), ["taken", "5.1.1", "5.2.2", expected]);
            assert_eq!(connection.is_ready().await, stays);
        });
        used.await.expect("a connection");
    };
    check("\nS: 451 4.3.0 later\nC: RSET\nS: 250 Ok", "4.3.0*", true).await;
    // Recipients who already have the message must not get it again.
    check("", "4.4.2*", false).await;
}

#[tokio::test(start_paused = true)]
async fn recipient_is_checked_without_sending_mail() {
    let client = client();
    let check = async |replies: &str, expected: &str| {
        let dialogue = format!("{GREETING}S: 250 mx\nC: MAIL FROM:<>\n{replies}");
        let asked =
            with(&client, &dialogue, async |connection| connection.check_recipient("eve@example.net").await);
        let answer = asked.await.expect("a connection").expect("an answer");
        assert_eq!(shown(&[answer]), [expected], "{replies}");
    };
    let rcpt = "S: 250 Ok\nC: RCPT TO:<eve@example.net>\n";
    check(&format!("{rcpt}S: 250 Ok\nC: QUIT\nS: 221 bye"), "taken").await;
    check(&format!("{rcpt}S: 550 5.1.1 who?\nC: QUIT"), "5.1.1").await;
    check("S: 550 5.7.1 no reports\nC: RCPT TO:<eve@example.net>\nS: 503 MAIL first\nC: QUIT", "5.7.1*")
        .await;
}

/// RFC 5321 §4.3.2: the content has not been sent, so the message must stay queued.
#[tokio::test(start_paused = true)]
async fn positive_reply_to_data_is_not_a_delivery() {
    let mail = mail(&["eve@example.net"]);
    let transcript = format!(
        "{GREETING}S: 250 mx\nC: MAIL FROM:<ada@example.org>\nS: 250 Ok\nC: RCPT TO:<eve@example.net>\nS: 250 Ok\n\
         C: DATA\nS: 250 Ok"
    );
    let client = client();
    let used = with(&client, &transcript, async |mut connection| {
        let sent = connection.send(message(&mail, &["x"])).await;
        assert!(matches!(sent, Err(SmarthostError::Malformed)), "{sent:?}");
        assert!(!connection.is_ready().await);
    });
    used.await.expect("a connection");
}

/// Only the final reply is missing, so it is unknown whether the server has the message.
#[tokio::test(start_paused = true)]
async fn lost_final_reply_is_an_error() {
    let mail = mail(&["eve@example.net"]);
    let begin = format!(
        "{GREETING}S: 250 mx\nC: MAIL FROM:<ada@example.org>\nS: 250 Ok\nC: RCPT TO:<eve@example.net>\nS: 250 Ok\n\
         C: DATA\nS: 354 Go on\nC: x\nC: ."
    );
    let client = client();
    let used = with(&client, &begin, async |mut connection| {
        let lost = connection.send(message(&mail, &["x"])).await;
        assert!(matches!(lost, Err(SmarthostError::Broken(_))), "{lost:?}");
        assert!(!connection.is_ready().await);
        Box::new(connection).quit().await;
    });
    used.await.expect("a connection");
}

#[tokio::test(start_paused = true)]
async fn setup_failures_are_classified_by_reply() {
    let check = async |dialogue: &str, kind: ErrorKind| {
        let refused = with(&client(), dialogue, async |_| {}).await;
        let error = refused.expect_err("no connection");
        assert_eq!(error.kind(), kind, "{error}");
    };
    check("S: 421 4.3.2 shutting down", ErrorKind::Transient).await;
    check("S: 554 5.7.1 go away", ErrorKind::Internal).await;
    check("S: SSH-2.0-OpenSSH_9.2", ErrorKind::Transient).await;
    check("", ErrorKind::Transient).await;
    check(&format!("{GREETING}S: 502 what?"), ErrorKind::Internal).await;
}

/// RFC 4954 §4 with RFC 4616 §2.
#[tokio::test(start_paused = true)]
async fn client_authenticates_with_plain_or_login() {
    let client = SmtpClient {
        credentials: Some(Credentials { user: "facteur".to_owned(), password: "a secret".to_owned().into() }),
        ..client()
    };
    let check = async |dialogue: &str| {
        let opened = with(&client, &format!("{GREETING}{dialogue}"), async |_| {}).await;
        opened.map_err(|error| error.to_string())
    };
    let plain = "S: 250-mx\nS: 250 AUTH LOGIN plain\nC: AUTH PLAIN AGZhY3RldXIAYSBzZWNyZXQ=\n";
    assert_eq!(check(&format!("{plain}S: 235 2.7.0 welcome")).await, Ok(()));
    let refused = check(&format!("{plain}S: 535 5.7.8 wrong")).await;
    assert_eq!(refused, Err("AUTH was answered with 535 5.7.8 wrong".to_owned()));
    let login = "S: 250-mx\nS: 250 AUTH LOGIN\nC: AUTH LOGIN\nS: 334 VXNlcm5hbWU6\nC: ZmFjdGV1cg==\n\
                 S: 334 UGFzc3dvcmQ6\nC: YSBzZWNyZXQ=\nS: 235 Ok";
    assert_eq!(check(login).await, Ok(()));
    assert!(check("S: 250 mx").await.is_err());
}

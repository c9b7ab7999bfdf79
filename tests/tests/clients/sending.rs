//! Postfix as the smarthost for mail that scripts send.

use bytes::Bytes;
use cluster_tests::mail;
use mailstore::outgoing::{OutgoingMail, OutgoingRecipient};
use mailstore::ports::DeliveryContent;
use mailstore::time::Timestamp;
use smarthost::{Connection, Message, Protocol, RecipientResult, Security, Smarthost, SmtpClient};
use tls::{Clock, MailClient};
use tokio::runtime::Runtime;

use crate::postfix::{Deployment, arrived};

fn runtime() -> Runtime {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime")
}

fn client(deployment: &Deployment) -> SmtpClient {
    let ca = &deployment.access().certificates.ca;
    let trusting = MailClient::pinning_file(ca, Clock::system());
    SmtpClient {
        protocol: Protocol::Smtp,
        host: "localhost".to_owned(),
        port: deployment.postfix.smtp.port(),
        security: Security::StartTls(trusting.expect("a CA")),
        credentials: None,
        host_name: "mail.example.org".to_owned(),
    }
}

async fn send(connection: &mut dyn Connection, recipients: &[&str], message: &[u8]) -> Vec<RecipientResult> {
    let recipients = recipients.iter().map(|address| OutgoingRecipient {
        address: (*address).to_owned(),
        reports: None,
        original: None,
        account: None,
    });
    let mail = OutgoingMail {
        sender: "ada@example.net".to_owned(),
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
    };
    let message = Message {
        mail: &mail,
        size: message.len() as u64,
        is_international: false,
        now: Timestamp(0),
        content: Box::pin(tokio_stream::once(Ok(Bytes::copy_from_slice(message)))),
    };
    connection.send(message).await.expect("answers")
}

#[test]
fn postfix_replies_per_recipient_and_receives_message_intact() {
    let deployment = Deployment::start();
    let access = deployment.access();
    let message = mail::message("Redirected", ".one dot\n..two, and an ü\n.\nthe end");
    let recipients = [access.user.as_str(), "nobody@example.org", access.other_user.as_str()];
    let replies = runtime().block_on(async {
        let mut connection = client(&deployment).connect().await.expect("a connection");
        let replies = send(&mut *connection, &recipients, &message).await;
        connection.quit().await;
        replies
    });
    let taken = RecipientResult::Accepted { reports: true };
    let [first, RecipientResult::Refused(refusal), last] = &*replies else {
        panic!("{replies:?}");
    };
    assert_eq!((first, &*refusal.status, last), (&taken, "5.1.1", &taken));
    for user in [&access.user, &access.other_user] {
        let arrived = arrived(access, user, "Subject: Redirected");
        assert!(arrived.ends_with(&*String::from_utf8_lossy(&message)), "{arrived}");
    }
}

#[test]
fn sending_resumes_after_postfix_restart() {
    let mut deployment = Deployment::start();
    let client = client(&deployment);
    let user = deployment.access().user.clone();
    runtime().block_on(async {
        let mut kept = client.connect().await.expect("a connection");
        assert!(kept.is_ready().await);
        deployment.postfix.stop();
        assert!(!kept.is_ready().await);
        let error = client.connect().await.err().expect("a connection failure");
        assert!(error.is_retryable(), "{error}");
        deployment.postfix.restart();
        let mut connection = client.connect().await.expect("a connection");
        let message = mail::message("Patience", "hello");
        let replies = send(&mut *connection, &[&user], &message).await;
        assert_eq!(replies, [RecipientResult::Accepted { reports: true }]);
    });
    arrived(deployment.access(), &user, "Subject: Patience");
}

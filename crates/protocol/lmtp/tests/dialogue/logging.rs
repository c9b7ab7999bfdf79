//! Log events and spans.

use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use lmtp::LmtpOptions;
use mailstore::AccountId;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use crate::fake::Fake;
use crate::harness::{Client, options, role};

/// Records every event and span of this crate as a line.
#[derive(Clone, Default)]
struct Recorder {
    lines: Arc<Mutex<Vec<String>>>,
}

struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn std::fmt::Debug) {
        write!(self.0, " {field}={value:?}").expect("memory");
    }
}

impl Recorder {
    fn keep(&self, line: Line) {
        self.lines.lock().expect("not poisoned").push(line.0);
    }
}

impl Subscriber for Recorder {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let target = metadata.target();
        target.starts_with("lmtp") || target.starts_with("facteur")
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        let mut line = Line(format!("span {}", span.metadata().name()));
        span.record(&mut line);
        self.keep(line);
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, values: &Record<'_>) {
        let mut line = Line("record".to_owned());
        values.record(&mut line);
        self.keep(line);
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut line = Line(event.metadata().target().to_owned());
        event.record(&mut line);
        self.keep(line);
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

/// Returns the id that the storage gives an address.
fn account(address: &str) -> AccountId {
    let mut id = [0; 16];
    for (slot, byte) in id.iter_mut().zip(address.bytes()) {
        *slot = byte;
    }
    AccountId(id)
}

/// XFORWARD only affects the log; XCLIENT replaces the agent with another client.
#[tokio::test(start_paused = true)]
async fn trusted_agent_sets_the_message_origin() {
    let recorder = Recorder::default();
    let _guard = tracing::subscriber::set_default(recorder.clone());
    let fake = Fake::default();
    let options = LmtpOptions { agents: vec!["192.0.2.1/32".parse().expect("a network")], ..options() };
    let mut client = Client::connect(&role(options, &fake));
    let message = [
        ("MAIL FROM:<a@example.org>", "250"),
        ("RCPT TO:<b@example.org>", "250"),
        ("DATA", "354"),
        ("x\r\n.", "250"),
    ];
    client.expect(&[("LHLO x", "250"), ("XFORWARD ADDR=203.0.113.9 IDENT=4kXw2T1Zq8z9", "250")]).await;
    client.expect(&message).await;
    client.expect(&[("XCLIENT ADDR=IPV6:2001:db8::7", "220"), ("LHLO y", "250")]).await;
    client.expect(&message).await;
    client.disconnect().await;
    let lines = recorder.lines.lock().expect("not poisoned").clone();
    let logged = |text: &str| lines.iter().any(|line| line.contains(text));
    assert!(logged(" client=203.0.113.9 queue_id=\"4kXw2T1Zq8z9\" "), "{lines:?}");
    assert!(logged(" client=2001:db8::7 sender="), "{lines:?}");
    let delivered = fake.log.delivered.lock().expect("not poisoned").clone();
    let traces = delivered.iter().map(|message| String::from_utf8_lossy(&message.content));
    let traces: Vec<_> = traces.collect();
    assert!(traces[0].contains("from x ([192.0.2.1])"), "{traces:?}");
    assert!(traces[1].contains("from y ([IPv6:2001:db8::7])"), "{traces:?}");
}

#[tokio::test(start_paused = true)]
async fn addresses_appear_only_in_the_mail_log() {
    let recorder = Recorder::default();
    let _guard = tracing::subscriber::set_default(recorder.clone());
    let fake = Fake::default();
    let mut client = Client::connect(&role(options(), &fake));
    client
        .expect(&[
            ("LHLO x", "250"),
            ("MAIL FROM:<a@example.org>", "250"),
            ("RCPT TO:<nobody@example.org>", "550"),
            ("RCPT TO:<b@example.org>", "250"),
            ("RCPT TO:<broken@example.org>", "250"),
            ("DATA", "354"),
            ("secret words\r\n.", "451"),
        ])
        .await;
    client.disconnect().await;
    let lines = recorder.lines.lock().expect("not poisoned").clone();
    let (mail, others): (Vec<_>, Vec<_>) =
        lines.iter().map(String::as_str).partition(|line| line.starts_with("facteur::mail_log"));
    let name = "transaction=00000000000000000000 sender=\"a@example.org\"";
    let (account_of_b, account_of_broken) = (account("b@example.org"), account("broken@example.org"));
    assert_eq!(
        mail,
        [
            format!(
                "facteur::mail_log message=recipient {name} recipient=\"nobody@example.org\" \
                 result=\"rejected\" reply=550 reason=\"No such mailbox here\""
            ),
            format!(
                "facteur::mail_log message=recipient {name} recipient=\"broken@example.org\" \
                 account={account_of_broken} bytes=14 elapsed_ms=0 result=\"deferred\" reply=451 \
                 reason=\"Storage is not available now, try again later\""
            ),
            format!(
                "facteur::mail_log message=recipient {name} recipient=\"b@example.org\" \
                 account={account_of_b} bytes=14 elapsed_ms=0 result=\"delivered\" reply=250"
            ),
        ]
    );
    assert!(others.contains(&"span lmtp.transaction transaction=00000000000000000000"));
    assert!(others.contains(&"record bytes=14"));
    let private = |line: &&str| line.contains('@') || line.contains("secret");
    assert_eq!(others.into_iter().find(private), None);
}

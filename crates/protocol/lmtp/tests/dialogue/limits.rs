//! Size limits, timeouts and connection limits.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::fake::Fake;
use crate::harness::{Client, options, role};

async fn begin(client: &mut Client, mail: &str, recipient: &str) {
    let rcpt = format!("RCPT TO:<{recipient}@example.org>");
    client.expect(&[("LHLO x", "250"), (mail, "250"), (&rcpt, "250")]).await;
}

/// A whole message is never held in one buffer.
#[tokio::test(start_paused = true)]
async fn long_message_is_uploaded_in_bounded_chunks() {
    let fake = Fake::default();
    let mut client = Client::connect(&role(options(), &fake));
    begin(&mut client, "MAIL FROM:<a@example.org>", "b").await;
    client.expect(&[("DATA", "354")]).await;
    let line = format!("{}\r\n", "x".repeat(76));
    for _ in 0..100 {
        client.send(line.repeat(1000).as_bytes()).await;
    }
    client.expect(&[(".", "250 2.0.0")]).await;
    let sent = 100 * 1000 * line.len();
    let delivered = fake.log.delivered.lock().expect("not poisoned").clone();
    assert_eq!(delivered.len(), 1);
    assert!((sent..sent + 4096).contains(&delivered[0].content.len()));
    assert!(fake.log.piece_bytes_max.load(Ordering::SeqCst) <= 64 * 1024);
}

/// Slow lookups overlap, so a distant storage delays a transaction once, and not for each recipient.
#[tokio::test(start_paused = true)]
async fn pipelined_recipients_are_looked_up_together_and_answered_in_order() {
    let mut client = Client::connect(&role(options(), &Fake::default()));
    begin(&mut client, "MAIL FROM:<a@example.org>", "b").await;
    let recipients = ["distant", "nobody", "distant", "distant"];
    let commands = recipients.map(|user| format!("RCPT TO:<{user}@example.org>\r\n"));
    client.send(commands.concat().as_bytes()).await;
    let (replies, _) = client.receive().await;
    let codes = Vec::from_iter(replies.lines().map(|line| &line[..3]));
    assert_eq!(codes, ["250", "550", "250", "250"]);
}

/// RFC 1870 §5: the announced size is only an estimate.
#[tokio::test(start_paused = true)]
async fn message_above_its_announced_size_is_delivered() {
    let fake = Fake::default();
    let mut client = Client::connect(&role(options(), &fake));
    for (announced, body) in
        [(100_100, "x".repeat(136_953)), (100_000, "x\n".repeat(50_000)), (0, "x".repeat(400_000))]
    {
        begin(&mut client, &format!("MAIL FROM:<a@example.org> SIZE={announced}"), "b").await;
        client.expect(&[("DATA", "354")]).await;
        client.send(body.as_bytes()).await;
        client.expect(&[("\r\n.", "250 2.0.0")]).await;
        let stored = fake.log.delivered.lock().expect("not poisoned").pop().expect("a message");
        assert!(stored.content.len() > body.len());
    }
}

/// RFC 1870 §6: a client need not announce the size. A small message is still uploaded with its exact size.
#[tokio::test(start_paused = true)]
async fn unannounced_size_is_measured() {
    let fake = Fake::default();
    let mut client = Client::connect(&role(options(), &fake));
    let delivered = || fake.log.delivered.lock().expect("not poisoned").clone();
    let stored = |number: usize| delivered()[number].content.len();
    let announced = || fake.log.size_announced.load(Ordering::SeqCst);
    begin(&mut client, "MAIL FROM:<a@example.org>", "b").await;
    client.expect(&[("DATA", "354")]).await;
    client.send("x".repeat(200_000).as_bytes()).await;
    client.expect(&[("\r\n.", "250 2.0.0")]).await;
    assert_eq!(announced(), stored(0));

    begin(&mut client, "MAIL FROM:<a@example.org>", "b").await;
    client.send(b"BDAT 5\r\nxxxxxBDAT 3 LAST\r\nxxx").await;
    assert!(client.receive().await.0.ends_with(" Delivered\r\n"));
    assert_eq!(announced(), stored(1));

    begin(&mut client, "MAIL FROM:<a@example.org>", "b").await;
    client.expect(&[("DATA", "354")]).await;
    client.send("x".repeat(300_000).as_bytes()).await;
    client.receive().await;
    // It is not kept in memory.
    assert_eq!(fake.log.open.load(Ordering::SeqCst), 1);
    client.expect(&[("\r\n.", "250 2.0.0")]).await;
    assert!(announced() > stored(2));
}

#[tokio::test(start_paused = true)]
async fn hung_storage_is_a_transient_failure() {
    let fake = Fake::default();
    let mut client = Client::connect(&role(options(), &fake));
    client.expect(&[("LHLO x", "250"), ("MAIL FROM:<>", "250")]).await;
    client.send(b"RCPT TO:<stuck@example.org>\r\n").await;
    tokio::time::sleep(Duration::from_secs(61)).await;
    assert!(client.receive().await.0.starts_with("451 4.3.0"));
    client.expect(&[("RCPT TO:<stalls@example.org>", "250"), ("DATA", "354")]).await;
    client.send(b"x\r\n.\r\n").await;
    tokio::time::sleep(Duration::from_secs(61)).await;
    assert!(client.receive().await.0.starts_with("451 4.3.0"));
}

#[tokio::test(start_paused = true)]
async fn silent_clients_are_disconnected() {
    let fake = Fake::default();
    let minutes = |minutes: u64| Duration::from_secs(minutes * 60);
    let mut idle = Client::connect(&role(options(), &fake));
    tokio::time::sleep(minutes(5)).await;
    let (received, closed) = idle.receive().await;
    assert!(received.contains("421 4.4.2") && closed, "{received}");

    let mut pausing = Client::connect(&role(options(), &fake));
    begin(&mut pausing, "MAIL FROM:<a@example.org>", "b").await;
    pausing.expect(&[("DATA", "354")]).await;
    pausing.send(b"half a mess").await;
    tokio::time::sleep(minutes(3)).await;
    let (received, closed) = pausing.receive().await;
    assert!(received.starts_with("421 4.4.2") && closed, "{received}");

    // A client that trickles data indefinitely.
    let mut slow = Client::connect(&role(options(), &fake));
    begin(&mut slow, "MAIL FROM:<a@example.org>", "b").await;
    slow.expect(&[("DATA", "354")]).await;
    for _ in 0..31 {
        slow.send(b"x").await;
        tokio::time::sleep(minutes(1)).await;
    }
    let (received, closed) = slow.receive().await;
    assert!(received.starts_with("421 4.4.2") && closed, "{received}");
    assert_eq!(fake.log.open.load(Ordering::SeqCst), 0);
    assert!(fake.log.delivered.lock().expect("not poisoned").is_empty());
}

#[tokio::test(start_paused = true)]
async fn connections_are_bounded_and_released() {
    let mut options = options();
    options.connections_max = 1;
    let fake = Fake::default();
    let role = role(options, &fake);
    let mut first = Client::connect(&role);
    assert!(first.receive().await.0.starts_with("220 "));
    let mut second = Client::connect(&role);
    let (received, closed) = second.receive().await;
    assert!(received.starts_with("421 4.3.2") && closed, "{received}");
    first.disconnect().await;
    let mut third = Client::connect(&role);
    assert!(third.receive().await.0.starts_with("220 "));
}

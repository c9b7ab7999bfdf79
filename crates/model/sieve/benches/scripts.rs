//! Benchmarks single-core throughput of typical webmail-generated scripts.

use std::hint::black_box;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use sieve::{Envelope, Options, RunOptions, Script, ScriptContext, evaluate};

struct TestContext {
    envelope: Envelope,
    addresses: Vec<String>,
}

impl ScriptContext for TestContext {
    fn envelope(&self) -> Option<&Envelope> {
        Some(&self.envelope)
    }

    fn addresses(&self) -> &[String] {
        &self.addresses
    }

    fn now(&self) -> i64 {
        1_715_000_000
    }

    fn offset_minutes(&self, _unix_seconds: i64) -> i16 {
        120
    }
}

fn message() -> Vec<u8> {
    let received = "Received: from mx.example.net (mx.example.net [192.0.2.1])\r\n\tby mail.example.org (Postfix) with ESMTPS id 4VXb\r\n\tfor <user@example.org>; Mon,  6 May 2024 10:00:00 +0200 (CEST)\r\n";
    let header = "DKIM-Signature: v=1; a=rsa-sha256; c=relaxed/relaxed; d=example.net; s=2024;\r\n\th=from:to:subject:date; bh=47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=;\r\n\tb=abc\r\n\
        From: Ann Example <ann@example.net>\r\nTo: User <user@example.org>, Bob <bob@example.com>\r\n\
        Subject: =?utf-8?Q?Gr=C3=BC=C3=9Fe?= and the minutes of the meeting\r\nDate: Mon, 6 May 2024 09:59:00 +0200\r\n\
        Message-ID: <1@example.net>\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nX-Mailer: Program 1.0\r\n\r\n";
    let body = "Some text on a line of usual length, as people write it.\r\n".repeat(60);
    (received.repeat(3) + header + &body).into_bytes()
}

/// Generates rules of two tests each, none matching, followed by a vacation.
fn rules(count: usize) -> String {
    let mut script =
        "require [\"fileinto\",\"envelope\",\"imap4flags\",\"vacation\",\"date\",\"relational\",\"body\"];\r\n".to_owned();
    for rule in 0..count {
        script += &format!(
            "# rule:[number {rule}]\r\nif anyof (header :contains \"subject\" \"[project {rule}]\", "
        );
        script += &match rule % 3 {
            0 => format!("address :all :is \"from\" \"person{rule}@example.com\")"),
            1 => format!("header :matches [\"to\",\"cc\"] \"*list{rule}*@*\")"),
            _ => format!("header :is \"list-id\" \"{rule}\")"),
        };
        script += &format!("\r\n{{\r\n\tfileinto \"Folder {rule}\";\r\n\tstop;\r\n}}\r\n");
    }
    script
        + "if allof (currentdate :value \"ge\" \"date\" \"2024-05-01\", currentdate :value \"le\" \"date\" \"2024-05-20\")\r\n{\r\n\
           \tvacation :days 7 :subject \"Away\" text:\r\nI am away until the 20th.\r\n.\r\n;\r\n}\r\n"
}

fn evaluations(criterion: &mut Criterion) {
    let message = message();
    let mut context = TestContext {
        envelope: Envelope {
            from: "ann@example.net".to_owned(),
            to: "user@example.org".to_owned(),
            ..Envelope::default()
        },
        addresses: vec!["user@example.org".to_owned()],
    };
    let options = RunOptions::default();
    let mut group = criterion.benchmark_group("messages");
    group.throughput(Throughput::Elements(1));
    for (name, text) in [
        ("through 10 tests and a vacation", rules(5)),
        ("through 30 tests and a vacation", rules(15)),
        ("through a body test", "require \"body\"; if body :contains \"lottery\" { discard; }".to_owned()),
    ] {
        let script = Script::compile(text.as_bytes(), &Options::default()).expect("valid");
        group.bench_function(name, |bencher| {
            bencher.iter(|| evaluate(&[&script], black_box(&message), &mut context, &options));
        });
    }
    group.finish();
    let text = rules(15);
    criterion.bench_function("compiling 30 tests", |bencher| {
        bencher.iter(|| Script::compile(black_box(text.as_bytes()), &Options::default()));
    });
}

criterion_group! {
    name = scripts;
    config = Criterion::default().sample_size(20).warm_up_time(std::time::Duration::from_millis(500))
        .measurement_time(std::time::Duration::from_secs(2));
    targets = evaluations
}
criterion_main!(scripts);

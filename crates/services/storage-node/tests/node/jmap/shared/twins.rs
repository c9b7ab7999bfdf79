//! Two owners have the same visible history, and one has hidden activity too. Their readers must not be able to tell which.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use simulation::Random;

use super::super::text;
use super::{Events, Office};

const VISIBLE: [&str; 3] = ["Work", "Secret/Team", "Listed"];
const HIDDEN: [&str; 2] = ["Secret", "INBOX"];
const ROUNDS: u32 = 12;

struct Twin {
    office: Office,
    events: Events,
    /// A number for each ID and state, in the order in which they have appeared.
    numbers: BTreeMap<String, usize>,
    /// The last state of each type.
    states: BTreeMap<&'static str, Value>,
}

impl Twin {
    async fn new(seed: u64) -> Self {
        let mut office = Office::new(seed).await;
        for mailbox in ["Secret", "Secret/Team", "Listed"] {
            office.users.ada.ok(&format!("CREATE {mailbox}")).await;
        }
        for (mailbox, rights) in VISIBLE.into_iter().zip(["lrswite", "lrs", "l"]) {
            office.users.grant(mailbox, rights).await;
        }
        office.users.listed(true).await;
        Self { events: office.events().await, office, numbers: BTreeMap::new(), states: BTreeMap::new() }
    }

    async fn imap(&mut self, commands: &[String]) {
        for command in commands {
            // A mailbox may have nothing to act on.
            self.office.users.ada.ask(command).await;
        }
    }

    /// Replaces IDs and states by their numbers. Lists of bare IDs are sorted, unless their order means something.
    fn mapped(&mut self, value: &Value, name: &str) -> Value {
        match value {
            Value::String(text) => self.number(text).into(),
            Value::Array(items) => {
                let mut items = Vec::from_iter(items.iter().map(|item| self.mapped(item, "")));
                if ["created", "updated", "destroyed", "removed", "notFound"].contains(&name) {
                    items.sort_by_key(Value::to_string);
                }
                items.into()
            }
            Value::Object(members) => {
                members.iter().map(|(name, value)| (self.number(name), self.mapped(value, name))).collect()
            }
            other => other.clone(),
        }
    }

    fn number(&mut self, text: &str) -> String {
        let (id, part) = text.split_once('-').unwrap_or((text, ""));
        if part == &self.office.adas[1..] {
            return id.to_owned();
        }
        let is_id = id.len() > 16
            && id.starts_with(['A', 'B', 'M', 'S', 'T'])
            && id[1..].bytes().all(|digit| digit.is_ascii_hexdigit());
        if !is_id {
            return text.to_owned();
        }
        let next = self.numbers.len();
        format!("#{}{part}", self.numbers.entry(id.to_owned()).or_insert(next))
    }

    /// Returns all that the reader can learn now, and by moving an Email to the mailbox with this number.
    async fn observe(&mut self, target: Option<u64>) -> Vec<Value> {
        let events = self.events.arrived().await;
        let ids = self.office.emails().await;
        let emails = self.office.call("Email/get", json!({ "ids": ids, "fetchAllBodyValues": true })).await;
        let threads = Vec::from_iter(
            emails["list"].as_array().expect("Emails").iter().map(|email| text(&email["threadId"])),
        );
        let mut seen = vec![json!(ids), emails];
        let query =
            json!({ "sort": [{ "property": "subject" }], "collapseThreads": true, "calculateTotal": true });
        let mut query_changes = query.clone();
        query_changes["sinceQueryState"] = self.states.get("Email").cloned().unwrap_or_else(|| "none".into());
        let mut calls = vec![
            ("Mailbox/get", json!({})),
            ("Thread/get", json!({ "ids": threads })),
            ("Email/query", query),
            ("Email/queryChanges", query_changes),
            ("Email/query", json!({ "filter": { "text": "hidden" } })),
            ("Email/query", json!({ "filter": { "someInThreadHaveKeyword": "hidden" } })),
            ("SearchSnippet/get", json!({ "filter": { "text": "text" }, "emailIds": ids })),
        ];
        calls.extend((1..13).map(|id| {
            (
                "Email/query",
                json!({ "filter": { "inMailbox": self.office.mailbox_id(id) }, "sort": [{ "property": "subject" }] }),
            )
        }));
        for (method, arguments) in calls {
            seen.push(self.office.call(method, arguments).await);
        }
        for of in ["Email", "Thread", "Mailbox"] {
            let now = self.office.call(&format!("{of}/get"), json!({ "ids": [] })).await["state"].take();
            if let Some(since) = self.states.insert(of, now) {
                seen.push(self.office.call(&format!("{of}/changes"), json!({ "sinceState": since })).await);
            }
        }
        seen.push(json!(events.last()));
        if let Some((target, id)) = target.zip(ids.first()) {
            let patch = json!({ "mailboxIds": { self.office.mailbox_id(target): true } });
            seen.push(self.office.call("Email/set", json!({ "update": { id: patch } })).await);
        }
        seen.iter().map(|value| self.mapped(value, "")).collect()
    }
}

/// Returns the commands of one action of the owner, in one of these mailboxes.
fn action(random: &mut Random, round: u32, is_hidden: bool) -> Vec<String> {
    let mut pick = |names: &[&'static str]| names[random.index(names.len())];
    let (source, word) = if is_hidden { (pick(&HIDDEN), "hidden") } else { (pick(&VISIBLE), "text") };
    let (visible, hidden) = (pick(&VISIBLE), pick(&HIDDEN));
    let message = format!(
        "Subject: Re: plan\r\nMessage-ID: <{word}{round}@example.org>\r\nReferences: <topic{}@example.org>\r\n\r\n{word}\r\n",
        round % 3
    );
    let select = format!("SELECT {source}");
    match random.below(6) {
        0..=2 => vec![format!(
            "APPEND {source} \"01-Jan-2020 10:{round:02}:00 +0000\" {{{}+}}\r\n{message}",
            message.len()
        )],
        3 if is_hidden => vec![
            format!("EXAMINE {visible}"),
            format!("COPY 1:* {hidden}"),
            format!("SELECT {hidden}"),
            "STORE 1:* FLAGS (hidden)".into(),
        ],
        4 if is_hidden => vec![
            format!("CREATE Secret/{round}"),
            format!("UNSUBSCRIBE {visible}"),
            format!("SUBSCRIBE {hidden}"),
        ],
        3 => vec![select, format!("MOVE 1 {visible}")],
        4 => vec![select, "STORE 1 +FLAGS (\\Seen)".into()],
        _ => vec![select, "STORE 1 +FLAGS (\\Deleted)".into(), "EXPUNGE".into()],
    }
}

#[tokio::test(start_paused = true)]
async fn hidden_activity_changes_no_answer_and_causes_no_event() {
    for seed in 1..=2 {
        let mut random = Random::new(seed);
        let (mut quiet, mut busy) = (Twin::new(seed).await, Twin::new(seed).await);
        for twin in [&mut quiet, &mut busy] {
            twin.imap(&["SELECT Work".into(), "STORE 1 +FLAGS (\\Deleted)".into(), "EXPUNGE".into()]).await;
        }
        for round in 0..ROUNDS {
            let visible = action(&mut random, round, false);
            let target = 1 + random.below(12);
            let expected = {
                quiet.imap(&visible).await;
                quiet.observe(Some(target)).await
            };
            busy.imap(&visible).await;
            for (found, expected) in busy.observe(Some(target)).await.into_iter().zip(expected) {
                assert_eq!(found, expected, "seed {seed}, round {round}");
            }
            for twin in [&mut quiet, &mut busy] {
                twin.observe(None).await;
            }
            for _ in 0..3 {
                busy.imap(&action(&mut random, round, true)).await;
            }
            assert_eq!(
                busy.observe(None).await,
                quiet.observe(None).await,
                "seed {seed}, after round {round}"
            );
        }
    }
}

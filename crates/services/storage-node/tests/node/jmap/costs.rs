//! A refresh costs what has changed and what it returns.

use serde_json::{Value, json};

use super::Site;

impl Site {
    /// Appends different messages to `Junk`, in threads of two and with few distinct dates.
    async fn fill_junk(&mut self, numbers: std::ops::Range<u32>) {
        let messages = numbers.map(|number| {
            let message = format!("Subject: s\r\nReferences: <{}@example.org>\r\n\r\n{number}", number / 2);
            let day = 10 + number * 7 % 17;
            format!(" \"{day}-Jan-2020 00:00:00 +0000\" {{{}+}}\r\n{message}", message.len())
        });
        self.imap.ok(&format!("APPEND Junk{}", messages.collect::<String>())).await;
    }

    async fn listed(&mut self, filter: Value, collapses_threads: bool, limit: u32) -> [Value; 2] {
        let query = json!({ "filter": filter, "collapseThreads": collapses_threads, "calculateTotal": true, "limit": limit });
        let mut page = self.user.ok("Email/query", query).await;
        [page["ids"].take(), page["total"].take()]
    }

    fn emails_examined(&self) -> u64 {
        self.world.running("node-1").expect("a running node").node.emails_examined()
    }
}

#[tokio::test(start_paused = true)]
async fn page_after_an_arrival_examines_as_many_emails_in_a_large_mailbox() {
    let mut site = Site::new(1).await;
    let junk = json!({ "inMailbox": site.user.mailbox("Junk").await });
    for numbers in [0..10, 11..100] {
        let next = numbers.end;
        site.fill_junk(numbers).await;
        site.listed(junk.clone(), false, 5).await;
        site.fill_junk(next..next + 1).await;
        let before = site.emails_examined();
        let [_, total] = site.listed(junk.clone(), false, 5).await;
        assert_eq!(total, next + 1);
        assert_eq!(site.emails_examined() - before, 5);
    }
}

#[tokio::test(start_paused = true)]
async fn page_of_all_or_unseen_mail_examines_only_its_own_emails() {
    let mut site = Site::new(1).await;
    let junk = site.user.mailbox("Junk").await;
    site.fill_junk(0..50).await;
    let filters =
        [json!({}), json!({ "notKeyword": "$seen" }), json!({ "inMailbox": junk, "notKeyword": "$seen" })];
    for (next, filter) in (50..).zip(filters) {
        site.listed(filter.clone(), false, 5).await;
        site.fill_junk(next..next + 1).await;
        let before = site.emails_examined();
        let [_, total] = site.listed(filter, false, 5).await;
        assert_eq!(total, next + 1);
        assert_eq!(site.emails_examined() - before, 5);
    }
}

#[tokio::test(start_paused = true)]
async fn lists_and_counts_follow_changes_among_many_mailboxes() {
    let mut site = Site::new(1).await;
    site.imap.ok(&format!("CREATE {}", ["a"; 12].join("/"))).await;
    site.imap.ok(&format!("CREATE {}", ["b"; 12].join("/"))).await;
    site.imap.ok(&format!("CREATE {}", ["c"; 12].join("/"))).await;
    site.imap.ok("CREATE Other").await;
    site.fill_junk(0..20).await;
    site.imap.ok("SELECT Junk").await;
    let mailboxes = [site.user.mailbox("Junk").await, site.user.mailbox("Other").await];
    for (command, totals) in [
        ("STORE 9 +FLAGS (\\Flagged)", [20, 0]),
        ("STORE 2:11 +FLAGS (\\Seen)", [20, 0]),
        ("COPY 1:5 Other", [20, 5]),
        ("STORE 4:7 -FLAGS (\\Seen)", [20, 5]),
        ("COPY 3:4 Junk", [20, 5]),
        ("MOVE 10:12 Other", [17, 8]),
        ("RENAME Other Renamed", [17, 8]),
        ("STORE 1:3 +FLAGS (\\Deleted)", [15, 8]),
        ("STORE 1 -FLAGS (\\Deleted)", [16, 8]),
        ("EXPUNGE", [16, 8]),
    ] {
        site.imap.ok(command).await;
        for (mailbox, total) in mailboxes.iter().zip(totals) {
            let got = site.user.ok("Mailbox/get", json!({ "ids": [mailbox] })).await;
            assert_eq!(got["list"][0]["totalEmails"], total, "{command}");
            for filter in [
                json!({ "inMailbox": mailbox }),
                json!({ "inMailbox": mailbox, "notKeyword": "$seen" }),
                json!({ "notKeyword": "$seen" }),
                json!({}),
            ] {
                let mut scanned = filter.clone();
                scanned["minSize"] = json!(1);
                for collapses_threads in [false, true] {
                    let kept = site.listed(filter.clone(), collapses_threads, 12).await;
                    assert_eq!(kept, site.listed(scanned.clone(), collapses_threads, 12).await, "{command}");
                }
            }
        }
    }
    assert_eq!(site.user.mailbox("Renamed").await, mailboxes[1]);
}

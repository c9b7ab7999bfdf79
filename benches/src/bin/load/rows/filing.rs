//! Kinds of delivered mail and the mailboxes they are filed into.

use crate::message::Topic;

/// A kind of message and its destination mailbox.
pub type Filed = (Topic, &'static str);

/// Mail that matches no Sieve rule.
pub const ORDINARY: &[Filed] = &[filed("INBOX", "", "", "")];

/// One kind for each rule of `filing.sieve`, and one that matches none.
pub const BY_SCRIPT: &[Filed] = &[
    filed("Lists/Development", "", "", "List-Id: <devel.lists.example>"),
    filed("Lists/Announcements", "", "", "List-Id: <releases.lists.example>"),
    filed("Lists/Choir", "", "", "List-Id: <choir.lists.example>"),
    filed("Newsletters", "offers@shop.example", "", ""),
    filed("Family", "cleo@home.example", "", ""),
    filed("Work", "grace@work.example", "", ""),
    filed("Invoices", "", "Your receipt: ", ""),
    filed("Work/Tickets", "support@host.example", "Re: [Ticket 4711] ", ""),
    filed("Travel", "", "Itinerary: ", ""),
    filed("Work/Alerts", "", "Alert: ", ""),
    filed("INBOX", "", "", ""),
];

const fn filed(
    mailbox: &'static str,
    sender: &'static str,
    subject: &'static str,
    field: &'static str,
) -> Filed {
    let topic = Topic { sender, subject, field };
    (topic, mailbox)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_script_rule_has_a_topic() {
        let script = include_str!("../../../../filing.sieve");
        let actions = script.lines().filter_map(|line| line.trim().strip_prefix("fileinto "));
        let mailboxes: Vec<String> = actions.map(|name| name.replace(['"', ';'], "")).collect();
        let expected = BY_SCRIPT.iter().map(|(_, mailbox)| *mailbox);
        let expected: Vec<&str> = expected.filter(|mailbox| *mailbox != "INBOX").collect();
        assert_eq!(mailboxes, expected);
    }
}

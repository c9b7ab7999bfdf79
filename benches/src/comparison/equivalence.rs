//! Server responses, normalized wherever the RFCs allow differences.
//!
//! Servers may order response items freely, send a string quoted or as a literal, and add `\Recent`. Arrival times and
//! UIDVALIDITY differ too. Everything else must be equal, or comparing their speeds is meaningless.

use cluster_tests::imap::value::{self, Value};
use cluster_tests::imap::{ImapResponse, Status};
use cluster_tests::server::Access;
use cluster_tests::{Imap, lmtp, mail, wait};

use super::load::Load;
use super::variant::{Contender, account};

/// Number of messages in the mailbox that the checks use.
const MESSAGES: usize = 100;

/// Scratch mailboxes that the checks leave behind.
const SCRATCH: [&str; 2] = ["compare-one", "compare-two"];

/// Trace fields added on delivery (RFC 5321 §4.4).
const TRACE: [&str; 3] = ["return-path:", "delivered-to:", "received:"];

/// Number of characters shown of a difference.
const SHOWN: usize = 160;

/// The normalized response lines, or an error.
pub type Responses = Result<Vec<String>, String>;

/// The behaviour that a row depends on, and on which servers must agree.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum EquivalenceCheck {
    /// LOGIN and LOGOUT.
    Login,
    /// The mailbox contents after APPEND.
    Append,
    /// The mailbox contents after a MULTIAPPEND (RFC 3502).
    MultiAppend,
    /// The contents of INBOX after LMTP delivery.
    Deliver,
    /// The contents of the mailbox that the account's script files an LMTP delivery into.
    File,
    /// The flags of all messages.
    Flags,
    /// The items that a client fetches to display a message list.
    List,
    /// The bodies of all messages.
    Bodies,
    /// STORE, silent and not.
    Store,
    /// COPY, then MOVE.
    Copy,
    /// SEARCH FROM and TEXT.
    Search,
    /// SORT and THREAD.
    Order,
    /// SELECT.
    Select,
    /// The notification that a session in IDLE receives.
    Idle,
    /// The NOTIFY notification that a session receives for an unselected mailbox.
    Notify,
    /// LIST, also with counts, and LSUB.
    Mailboxes,
}

impl EquivalenceCheck {
    /// Runs the check against a server.
    ///
    /// # Errors
    /// Fails if the server rejects a command or closes the connection.
    pub fn ask(self, server: &dyn Contender, load: &Load) -> Responses {
        let mailbox = load.fill(server, MESSAGES)?;
        let accesses = server.accesses();
        let access = accesses.first().ok_or("the server has no address")?;
        let mut client = log_in(access, 0)?;
        match self {
            Self::Login => {
                let response = run(&mut client, "LOGOUT")?;
                Ok(vec![first_words(&response).join(" ")])
            }
            Self::Append => {
                fresh(&mut client, SCRATCH[0])?;
                let message = mail::incompressible_message("Compared", 8192);
                let response = client.append(SCRATCH[0], "\\Seen", &message).map_err(text)?;
                expect_ok("APPEND", response)?;
                run(&mut client, &format!("SELECT {}", SCRATCH[0]))?;
                fetch(&mut client, "(UID FLAGS RFC822.SIZE BODY.PEEK[])")
            }
            Self::MultiAppend => append_several(&mut client),
            Self::Deliver => deliver(access, "Delivered", "INBOX"),
            Self::File => {
                fresh(&mut log_in(access, 1)?, "Invoices")?;
                deliver(access, "Your invoice", "Invoices")
            }
            Self::Flags => fetch_in(&mut client, &mailbox, "(FLAGS)"),
            Self::List => {
                fetch_in(&mut client, &mailbox, "(ENVELOPE BODYSTRUCTURE FLAGS INTERNALDATE RFC822.SIZE)")
            }
            Self::Bodies => fetch_in(&mut client, &mailbox, "(BODY.PEEK[])"),
            Self::Store => store(&mut client, &mailbox),
            Self::Copy => copy(&mut client, &mailbox),
            Self::Search => search(&mut client, &mailbox),
            Self::Order => order(&mut client, &mailbox),
            Self::Select => {
                let response = run(&mut client, &format!("SELECT {mailbox}"))?;
                let codes = ["READ-WRITE", "UIDNEXT"].map(|code| format!("{code} {:?}", response.code(code)));
                Ok([vec![format!("EXISTS {:?}", response.number("EXISTS"))], codes.to_vec()].concat())
            }
            Self::Idle => idle(&mut client, access),
            Self::Notify => notify(&mut client, access),
            Self::Mailboxes => mailboxes(&mut client),
        }
    }
}

/// Returns both sides of the first difference between two responses.
#[must_use]
pub fn difference(one: &Responses, other: &Responses) -> Option<(String, String)> {
    let (one, other) = match (one, other) {
        (Ok(one), Ok(other)) => (one, other),
        (one, other) if one == other => return None,
        (one, other) => return Some((outcome(one), outcome(other))),
    };
    let none = String::new();
    (0..one.len().max(other.len())).find_map(|line| {
        let (one, other) = (one.get(line).unwrap_or(&none), other.get(line).unwrap_or(&none));
        let same = one.chars().zip(other.chars()).take_while(|(one, other)| one == other);
        let start = same.count().saturating_sub(SHOWN / 4);
        let shown = |text: &str| text.chars().skip(start).take(SHOWN).collect();
        (one != other).then(|| (shown(one), shown(other)))
    })
}

fn outcome(responses: &Responses) -> String {
    match responses {
        Ok(_) => "answers".to_owned(),
        Err(reason) => reason.clone(),
    }
}

fn append_several(client: &mut Imap) -> Responses {
    let mailbox = SCRATCH[0];
    fresh(client, mailbox)?;
    let mut command = format!("APPEND {mailbox}").into_bytes();
    for (subject, flag) in [("First", "\\Seen"), ("Second", "\\Flagged")] {
        let message = mail::incompressible_message(subject, 8192);
        command.extend(format!(" ({flag}) {{{}+}}\r\n", message.len()).into_bytes());
        command.extend(message);
    }
    expect_ok("APPEND", client.run(command).map_err(text)?)?;
    fetch_in(client, mailbox, "(UID FLAGS RFC822.SIZE BODY.PEEK[])")
}

fn deliver(access: &Access, subject: &str, mailbox: &str) -> Responses {
    let message = mail::incompressible_message(subject, 8192);
    let replies = lmtp::deliver(access.lmtp, &[account(1)], &message).map_err(text)?;
    let mut client = log_in(access, 1)?;
    run(&mut client, &format!("SELECT {mailbox}"))?;
    let response = run(&mut client, "FETCH * (BODY.PEEK[])")?;
    let bodies = response.fetched().into_iter().map(|fetched| without_trace(&fetched.body));
    let codes = replies.iter().map(|reply| reply.chars().take(3).collect());
    Ok(codes.chain(bodies).collect())
}

/// Strips the trace fields that a server prepends to a message.
fn without_trace(message: &[u8]) -> String {
    let message = String::from_utf8_lossy(message);
    let mut trace = true;
    let mut rest = String::new();
    for line in message.split_inclusive('\n') {
        // A line that starts with whitespace continues the previous field.
        if trace && !line.starts_with([' ', '\t']) {
            let line = line.to_ascii_lowercase();
            trace = TRACE.iter().any(|field| line.starts_with(field));
        }
        if !trace {
            rest.push_str(line);
        }
    }
    rest
}

fn store(client: &mut Imap, mailbox: &str) -> Responses {
    run(client, &format!("SELECT {mailbox}"))?;
    let mut lines = Vec::new();
    for command in ["STORE 1:* +FLAGS (\\Flagged)", "STORE 1:* -FLAGS.SILENT (\\Flagged)"] {
        lines.extend(fetched(&run(client, command)?));
    }
    lines.extend(fetch(client, "(FLAGS)")?);
    Ok(lines)
}

fn copy(client: &mut Imap, mailbox: &str) -> Responses {
    for name in SCRATCH {
        fresh(client, name)?;
    }
    let [one, two] = SCRATCH;
    run(client, &format!("SELECT {mailbox}"))?;
    run(client, &format!("COPY 1:* {one}"))?;
    let copied = fetch_in(client, one, "(UID FLAGS RFC822.SIZE)")?;
    let response = run(client, &format!("MOVE 1:* {two}"))?;
    let gone = response.lines().iter().filter(|line| line.ends_with(" EXPUNGE")).count();
    let moved = fetch_in(client, two, "(UID FLAGS RFC822.SIZE)")?;
    Ok([copied, vec![format!("{gone} EXPUNGE")], moved].concat())
}

fn search(client: &mut Imap, mailbox: &str) -> Responses {
    run(client, &format!("SELECT {mailbox}"))?;
    let keys = ["FROM correspondent-07@sender.example", "FROM nobody@sender.example", "TEXT quixotiquement"];
    let search = |key| Ok(format!("{key}: {:?}", run(client, &format!("SEARCH {key}"))?.found()));
    keys.into_iter().map(search).collect()
}

fn order(client: &mut Imap, mailbox: &str) -> Responses {
    run(client, &format!("SELECT {mailbox}"))?;
    let mut lines = Vec::new();
    for command in [
        "SORT (DATE)",
        "SORT (SUBJECT)",
        "SORT (REVERSE FROM DATE)",
        "SORT (TO)",
        "SORT (REVERSE SIZE)",
        "THREAD REFERENCES",
        "THREAD ORDEREDSUBJECT",
    ] {
        let response = run(client, &format!("{command} UTF-8 ALL"))?;
        lines.extend(response.lines().into_iter().map(|line| format!("{command}: {line}")));
    }
    Ok(lines)
}

fn idle(client: &mut Imap, access: &Access) -> Responses {
    let mailbox = SCRATCH[0];
    fresh(client, mailbox)?;
    run(client, &format!("SELECT {mailbox}"))?;
    let mut other = log_in(access, 0)?;
    let mut idle = client.idle();
    let response = other.append(mailbox, "", &mail::message("News", "in a line")).map_err(text)?;
    expect_ok("APPEND", response)?;
    let notification = idle.wait_for(" EXISTS");
    idle.done();
    Ok(vec![notification])
}

/// Compares only the message count; servers may report more.
fn notify(client: &mut Imap, access: &Access) -> Responses {
    let mailbox = SCRATCH[0];
    fresh(client, mailbox)?;
    run(client, &format!("NOTIFY SET (mailboxes {mailbox} (MessageNew MessageExpunge))"))?;
    let mut other = log_in(access, 0)?;
    let response = other.append(mailbox, "", &mail::message("News", "in a line")).map_err(text)?;
    expect_ok("APPEND", response)?;
    let notification = client.read_response(wait::LIMIT).map_err(text)?;
    let notification = String::from_utf8_lossy(&notification).into_owned();
    let mut words = notification.split([' ', '(', ')']);
    let count = words.find(|word| *word == "MESSAGES").and_then(|_| words.next());
    Ok(vec![count.map_or(notification.clone(), |count| format!("MESSAGES {count}"))])
}

fn mailboxes(client: &mut Imap) -> Responses {
    for name in SCRATCH {
        fresh(client, name)?;
        run(client, &format!("SUBSCRIBE {name}"))?;
    }
    let mut lines = Vec::new();
    for command in [
        "LIST \"\" \"compare-*\"",
        "LSUB \"\" \"compare-*\"",
        "LIST \"\" \"compare-*\" RETURN (STATUS (MESSAGES UNSEEN))",
    ] {
        let response = run(client, command)?;
        let mut names: Vec<String> = response.lines().iter().map(|line| without_attributes(line)).collect();
        names.sort();
        lines.extend(names);
    }
    Ok(lines)
}

/// Strips optional mailbox attributes such as `\Marked`.
fn without_attributes(line: &str) -> String {
    let kept = line
        .split_once(" (")
        .zip(line.split_once(") \"/\" "))
        .map(|((kind, _), (_, name))| format!("{kind} {name}"));
    kept.unwrap_or_else(|| line.to_owned())
}

fn fetch_in(client: &mut Imap, mailbox: &str, items: &str) -> Responses {
    run(client, &format!("SELECT {mailbox}"))?;
    fetch(client, items)
}

fn fetch(client: &mut Imap, items: &str) -> Responses {
    Ok(fetched(&run(client, &format!("FETCH 1:* {items}"))?))
}

/// Returns a line for each FETCH response.
fn fetched(response: &ImapResponse) -> Vec<String> {
    let responses = response.untagged.iter().filter_map(|line| {
        let number = line.split(|byte| *byte == b' ').next()?;
        Some((String::from_utf8_lossy(number), value::fetched(line)?))
    });
    responses
        .map(|(number, items)| {
            let mut items: Vec<String> = items.into_iter().filter_map(normal).collect();
            items.sort();
            format!("{number}: {}", items.join(" "))
        })
        .collect()
}

fn normal((name, value): (String, Value)) -> Option<String> {
    match name.as_str() {
        "INTERNALDATE" => Some("INTERNALDATE".to_owned()),
        "FLAGS" => {
            let Value::List(flags) = value else { return None };
            let mut flags: Vec<String> = flags.iter().map(Value::to_string).collect();
            flags.retain(|flag| flag != "\\Recent");
            flags.sort();
            Some(format!("FLAGS {flags:?}"))
        }
        // Types, parameter names and encodings are case-insensitive (RFC 2045 §5.1, §6.1).
        "BODYSTRUCTURE" => Some(format!("{name} {}", value.to_string().to_ascii_lowercase())),
        _ => Some(format!("{name} {value}")),
    }
}

fn first_words(response: &ImapResponse) -> Vec<String> {
    let lines = response.lines();
    let words = lines.iter().filter_map(|line| line.split(' ').next());
    words.map(str::to_owned).collect()
}

/// Creates an empty mailbox, deleting any existing one of that name.
fn fresh(client: &mut Imap, mailbox: &str) -> Result<(), String> {
    // Unselect it first. The first time, it does not exist, so both commands may fail.
    client.run("UNSELECT").map_err(text)?;
    client.run(format!("DELETE {mailbox}")).map_err(text)?;
    run(client, &format!("CREATE {mailbox}")).map(drop)
}

fn log_in(access: &Access, number: usize) -> Result<Imap, String> {
    Imap::try_login(access, &account(number)).map_err(text)
}

fn run(client: &mut Imap, command: &str) -> Result<ImapResponse, String> {
    expect_ok(command, client.run(command).map_err(text)?)
}

fn expect_ok(command: &str, response: ImapResponse) -> Result<ImapResponse, String> {
    match response.status {
        Status::Ok => Ok(response),
        Status::No | Status::Bad => Err(format!("{command} was rejected: {}", response.text)),
    }
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(untagged: &[&str]) -> Responses {
        Ok(fetched(&ImapResponse {
            untagged: untagged.iter().map(|line| line.as_bytes().to_owned()).collect(),
            status: Status::Ok,
            text: String::new(),
        }))
    }

    #[test]
    fn permitted_variations_are_ignored() {
        let one = lines(&[
            "1 FETCH (FLAGS (\\Seen \\Recent $Work) INTERNALDATE \"1-Jan-2026 00:00:00 +0000\" BODY[] \"a\")",
        ]);
        let other = lines(&[
            "1 FETCH (BODY[] {1}\r\na INTERNALDATE \"2-Jan-2026 00:00:00 +0000\" FLAGS ($Work \\Seen))",
        ]);
        assert_eq!(difference(&one, &other), None);
    }

    #[test]
    fn first_difference_is_reported() {
        let one = lines(&["1 FETCH (UID 7)", "2 FETCH (UID 8)"]);
        let other = lines(&["1 FETCH (UID 7)", "2 FETCH (UID 9)"]);
        let expected = ("2: UID 8".to_owned(), "2: UID 9".to_owned());
        assert_eq!(difference(&one, &other), Some(expected));
        let fewer = lines(&["1 FETCH (UID 7)"]);
        assert_eq!(difference(&one, &fewer), Some(("2: UID 8".to_owned(), String::new())));
        let failed = difference(&one, &Err("refused".to_owned()));
        assert_eq!(failed, Some(("answers".to_owned(), "refused".to_owned())));
    }

    #[test]
    fn mailbox_attributes_are_stripped() {
        let check = |line: &str, expected: &str| assert_eq!(without_attributes(line), expected);
        check("LIST (\\HasNoChildren \\Marked) \"/\" one", "LIST one");
        check("LSUB () \"/\" one", "LSUB one");
        check("STATUS one (MESSAGES 1 UNSEEN 1)", "STATUS one (MESSAGES 1 UNSEEN 1)");
    }

    #[test]
    fn trace_fields_are_stripped() {
        let message = "Return-Path: <a@b>\r\nReceived: from x\r\n\tby y; today\r\nFrom: c\r\nReceived: old\r\n\r\nd\r\n";
        assert_eq!(without_trace(message.as_bytes()), "From: c\r\nReceived: old\r\n\r\nd\r\n");
    }
}

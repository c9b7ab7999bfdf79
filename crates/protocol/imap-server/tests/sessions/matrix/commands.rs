//! The properties that the RFCs specify for each command.

use imap_wire::command::{Addressing, CommandSpec, UidForm};

use Fact::{
    AcceptsMissing, AllOrNothing, ByNumber, Corrects, Flags, Named, Newest, NonExistent, Notifies, ReadWrite,
    Removes, Selects, Status, TryCreate,
};
use Permitted::{AfterLogin, Anywhere, BeforeLogin, Selected};

/// The states in which a command is permitted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Permitted {
    Anywhere,
    BeforeLogin,
    /// With or without a selected mailbox.
    AfterLogin,
    Selected,
}

/// A further property of a command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fact {
    /// When permitted, the command's response starts with this instead of OK.
    Status(&'static str),
    /// The command uses sequence numbers despite the `UID` prefix.
    ByNumber,
    /// The command changes flags of messages in the selected mailbox.
    Flags,
    /// The command removes messages from the selected mailbox and reports that, so it needs a mailbox opened by SELECT.
    Removes,
    /// The command needs a mailbox that was opened by SELECT.
    ReadWrite,
    /// Over the message limit, the command processes the newest messages (RFC 9738 §3).
    Newest,
    /// Over the message limit, the command does nothing.
    AllOrNothing,
    /// The command's responses contain the mailbox name.
    Named,
    /// The command selects the mailbox, with a LIST response under IMAP4rev2 (RFC 9051 §6.3.2).
    Selects,
    /// Under IMAP4rev2 the command reports the canonical name if the client spelled it differently (RFC 9051 §6.3.9.7).
    Corrects,
    /// The command triggers a NOTIFY event for the mailbox in other sessions.
    Notifies,
    /// The command fails with NONEXISTENT if the mailbox does not exist (RFC 5530 §3).
    NonExistent,
    /// The command fails with TRYCREATE if the mailbox does not exist (RFC 3501 §7.1).
    TryCreate,
    /// The command responds for a mailbox that does not exist yet (RFC 9208 §4.1.2).
    AcceptsMissing,
}

/// A command with valid arguments.
pub struct Line {
    pub permitted: Permitted,
    /// `#` stands for messages, and `{}` for the name of a mailbox.
    text: &'static str,
    facts: &'static [Fact],
}

/// A command as it is sent.
pub struct Variant {
    pub text: String,
    /// Whether the command uses sequence numbers in its arguments or responses.
    pub by_number: bool,
}

const fn line(permitted: Permitted, text: &'static str, facts: &'static [Fact]) -> Line {
    Line { permitted, text, facts }
}

/// Every command, one per line for easy comparison.
#[rustfmt::skip]
pub static LINES: &[Line] = &[
    line(Anywhere, "CAPABILITY", &[]),
    line(Anywhere, "NOOP", &[]),
    line(Anywhere, "LOGOUT", &[]),
    line(Anywhere, "ID NIL", &[]),
    line(Anywhere, "LANGUAGE de", &[]),
    // There is no TLS on the connections of these tests.
    line(BeforeLogin, "STARTTLS", &[Status("BAD")]),
    line(BeforeLogin, "AUTHENTICATE PLAIN AGRlbW9AZXhhbXBsZS5vcmcAc2VjcmV0", &[]),
    line(BeforeLogin, "LOGIN demo@example.org secret", &[]),
    line(AfterLogin, "UNAUTHENTICATE", &[]),
    // RFC 5161 §3.1 lets servers accept it with a mailbox selected, though clients must not send it then.
    line(AfterLogin, "ENABLE CONDSTORE", &[]),
    line(AfterLogin, "SELECT \"{}\"", &[Selects, Corrects, NonExistent]),
    line(AfterLogin, "EXAMINE \"{}\"", &[Selects, Corrects, NonExistent]),
    line(AfterLogin, "CREATE \"{}/new\"", &[Corrects, Notifies]),
    line(AfterLogin, "DELETE \"{}\"", &[Corrects, NonExistent, Notifies]),
    line(AfterLogin, "RENAME \"{}\" \"{}2\"", &[Corrects, NonExistent, Notifies]),
    line(AfterLogin, "SUBSCRIBE \"{}/new\"", &[Notifies]),
    line(AfterLogin, "UNSUBSCRIBE \"{}\"", &[Notifies]),
    line(AfterLogin, "LIST \"\" \"{}\"", &[Named]),
    line(AfterLogin, "LIST \"\" \"{}\" RETURN (STATUS (MESSAGES) METADATA (/private/comment) MYRIGHTS)", &[Named]),
    line(AfterLogin, "LSUB \"\" \"{}\"", &[Named]),
    line(AfterLogin, "XLIST \"\" \"{}\"", &[Named]),
    line(AfterLogin, "NAMESPACE", &[]),
    line(AfterLogin, "STATUS \"{}\" (MESSAGES)", &[Named, NonExistent]),
    // RFC 7377 §2.2: as for NOTIFY.
    line(AfterLogin, "ESEARCH IN (mailboxes \"{}\") ALL", &[Named]),
    line(AfterLogin, "COMPARATOR i;ascii-casemap", &[]),
    line(AfterLogin, "GETMETADATA \"{}\" /private/comment", &[Named, NonExistent]),
    line(AfterLogin, "SETMETADATA \"{}\" (/private/comment \"x\")", &[NonExistent, Notifies]),
    line(AfterLogin, "SETACL \"{}\" anyone lr", &[NonExistent]),
    line(AfterLogin, "DELETEACL \"{}\" anyone", &[NonExistent]),
    line(AfterLogin, "GETACL \"{}\"", &[Named, NonExistent]),
    line(AfterLogin, "LISTRIGHTS \"{}\" anyone", &[Named, NonExistent]),
    line(AfterLogin, "MYRIGHTS \"{}\"", &[Named, NonExistent]),
    line(AfterLogin, "APPEND \"{}\" {1+}\r\nx", &[Corrects, TryCreate, Notifies]),
    line(AfterLogin, "IDLE\r\nDONE", &[]),
    // RFC 5465 §3.1: nonexistent mailboxes are skipped.
    line(AfterLogin, "NOTIFY SET STATUS (mailboxes \"{}\" (MessageNew MessageExpunge))", &[Named]),
    line(AfterLogin, "GETQUOTA \"\"", &[]),
    line(AfterLogin, "GETQUOTAROOT \"{}\"", &[Named, AcceptsMissing]),
    // Only master users may, if the operator allows it.
    line(AfterLogin, "SETQUOTA \"\" (MESSAGE 100)", &[Status("NO [NOPERM]")]),
    line(AfterLogin, "GENURLAUTH \"imap://demo%40example.org@h/INBOX/;uid=2;urlauth=anonymous\" INTERNAL", &[]),
    line(AfterLogin, "RESETKEY \"{}\"", &[NonExistent]),
    // Any invalid URL yields NIL (RFC 4467 §7).
    line(AfterLogin, "URLFETCH \"imap://demo%40example.org@h/INBOX/;uid=2\"", &[]),
    line(AfterLogin, "COMPRESS DEFLATE", &[]),
    line(Selected, "UIDBATCHES 500", &[]),
    line(Selected, "CHECK", &[]),
    // It does not report its expunges, and expunges nothing after EXAMINE.
    line(Selected, "CLOSE", &[]),
    line(Selected, "UNSELECT", &[]),
    line(Selected, "EXPUNGE", &[Removes]),
    line(Selected, "UID EXPUNGE #", &[Removes, Newest]),
    line(Selected, "SEARCH ALL", &[Newest]),
    line(Selected, "UID SEARCH 1:2", &[ByNumber]),
    line(Selected, "SORT (DATE) UTF-8 ALL", &[AllOrNothing]),
    line(Selected, "THREAD REFERENCES UTF-8 ALL", &[AllOrNothing]),
    line(Selected, "CANCELUPDATE \"x\"", &[Status("NO [NONEXISTENT]")]),
    line(Selected, r#"FILTER SIEVE SCRIPT "require \"imap4flags\"; addflag \"\\\\Flagged\";" ALL"#, &[Flags, ReadWrite, Newest]),
    line(Selected, "FETCH # FLAGS", &[Newest]),
    line(Selected, "FETCH # BODY[]", &[Flags, Newest]),
    line(Selected, "STORE # +FLAGS (\\Flagged)", &[Flags, ReadWrite, Newest]),
    line(Selected, "REPLACE 2 \"{}\" {1+}\r\nx", &[Removes, Corrects, TryCreate, Notifies]),
    line(Selected, "COPY # \"{}\"", &[AllOrNothing, TryCreate, Notifies]),
    line(Selected, "MOVE # \"{}\"", &[Removes, Newest, TryCreate, Notifies]),
];

impl Line {
    pub fn has(&self, fact: Fact) -> bool {
        self.facts.contains(&fact)
    }

    /// Returns how the response starts when the command is permitted.
    pub fn expected_status(&self) -> &'static str {
        let status = self.facts.iter().find_map(|fact| match fact {
            Status(reply) => Some(*reply),
            _ => None,
        });
        status.unwrap_or("OK")
    }

    /// Returns whether the command names a mailbox.
    pub fn names_mailbox(&self) -> bool {
        self.text.contains("{}")
    }

    /// Returns the command's row in the command table.
    pub fn spec(&self) -> &'static CommandSpec {
        let (addressing, text) = match self.text.strip_prefix("UID ") {
            Some(text) => (Addressing::Uid, text),
            None => (Addressing::Sequence, self.text),
        };
        let name = text.split([' ', '\r']).next().unwrap_or_default();
        let spec = CommandSpec::named(name.as_bytes(), addressing);
        spec.unwrap_or_else(|| panic!("{name} is not a command"))
    }

    /// Returns the command's wire forms, including the `UID` form if it has one.
    pub fn variants(&self, messages: &str, mailbox: &str) -> Vec<Variant> {
        let text = self.text.replace('#', messages).replace("{}", mailbox);
        let has_both = self.spec().uid == UidForm::Both && !text.starts_with("UID ");
        let uid_form = has_both.then(|| Variant { text: format!("UID {text}"), by_number: false });
        let plain = Variant { text, by_number: has_both || self.has(ByNumber) };
        std::iter::once(plain).chain(uid_form).collect()
    }
}

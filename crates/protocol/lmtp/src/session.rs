//! The LMTP command state machine, without I/O. It tells the driver what to do next and receives the results.

mod transaction;

use std::net::{IpAddr, Ipv4Addr};

use ipnet::IpNet;
use listener::{Peer, contain};
use lmtp_wire::{
    Body, Capability, ClientName, Command, CommandError, Enhanced, Forwarded, MailFrom, Mailbox, RcptTo,
    Reply, ReplyCode, ReversePath,
};
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::{Recipient, RecipientRefusal};

pub(crate) use transaction::{Accepted, Origin, Transaction};

use crate::options::LmtpOptions;
use crate::status::{Status, too_large};

/// What the driver must do next.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Step {
    /// Send this reply.
    Reply(Reply),
    /// Look up the recipient and pass the outcome to [`Session::resolved`].
    Resolve(EnvelopeAddress),
    /// Send 354 and receive a message.
    Data,
    /// Receive a chunk of a message (RFC 3030 §2).
    Chunk {
        /// The number of bytes that follow the line.
        bytes: u64,
        /// Whether this is the last chunk.
        last: bool,
    },
    /// Discard this many bytes, then reply.
    Skip(u64, Reply),
    /// Reply, then start TLS.
    StartTls(Reply),
    /// Reply, then close the connection.
    Close(Reply),
}

/// The configuration that determines replies; fixed for a connection.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) host_name: String,
    pub(crate) message_bytes_max: u64,
    pub(crate) recipients_max: usize,
    pub(crate) bad_commands_max: u32,
    pub(crate) status: Status,
    /// Whether STARTTLS is available.
    pub(crate) starttls: bool,
    /// The MTAs that are trusted to send XCLIENT and XFORWARD.
    pub(crate) agents: Vec<IpNet>,
}

/// One connection's session.
#[derive(Debug)]
pub(crate) struct Session {
    rules: Rules,
    peer: Peer,
    client: Option<ClientName>,
    /// From XCLIENT: the client that replaces the peer.
    substitute: Option<Origin>,
    /// From XFORWARD: the origin of the next message.
    forwarded: Option<Origin>,
    transaction: Option<Transaction>,
    /// The recipient that is being looked up.
    pending: Option<RcptTo>,
    encrypted: bool,
    bad_commands: u32,
}

impl Rules {
    pub(crate) fn new(options: &LmtpOptions, starttls: bool) -> Self {
        Self {
            host_name: options.host_name.clone(),
            message_bytes_max: options.message_bytes_max,
            recipients_max: options.recipients_max,
            bad_commands_max: options.bad_commands_max,
            status: Status { over_quota: options.over_quota },
            starttls,
            agents: options.agents.clone(),
        }
    }
}

impl Rules {
    /// Returns whether a peer is trusted to send XCLIENT and XFORWARD. A Unix socket peer counts as loopback.
    fn trusts(&self, peer: Peer) -> bool {
        match peer {
            Peer::Network(address) => contain(&self.agents, address),
            Peer::Local => contain(&self.agents, Ipv4Addr::LOCALHOST.into()),
        }
    }
}

impl Session {
    pub(crate) fn new(rules: Rules, peer: Peer) -> Self {
        Self {
            rules,
            peer,
            client: None,
            substitute: None,
            forwarded: None,
            transaction: None,
            pending: None,
            encrypted: false,
            bad_commands: 0,
        }
    }

    pub(crate) fn greeting(&self) -> Reply {
        let text = format!("{} LMTP Facteur ready", self.rules.host_name);
        Reply::bare(ReplyCode::READY, &text)
    }

    /// Handles a command line and returns the next step.
    pub(crate) fn command(&mut self, line: Result<Command, CommandError>) -> Step {
        match line {
            Ok(command) => self.dispatch(command),
            Err(error) => self.bad(error.reply()),
        }
    }

    fn dispatch(&mut self, command: Command) -> Step {
        match command {
            Command::Lhlo(client) => self.lhlo(client),
            Command::Mail(mail) => self.mail(mail),
            Command::Rcpt(rcpt) => self.rcpt(rcpt),
            Command::Data => self.data(),
            Command::Bdat { bytes, last } => self.bdat(bytes, last),
            Command::Rset => {
                self.reset();
                ok("OK")
            }
            Command::Noop => ok("OK"),
            Command::Quit => Step::Close(Reply::new(ReplyCode::CLOSING, Enhanced::OTHER, "Goodbye")),
            Command::Vrfy(_) => Step::Reply(Reply::new(
                ReplyCode::CANNOT_VERIFY,
                Enhanced::OTHER,
                "Cannot verify user, but will attempt delivery",
            )),
            Command::Help => {
                Step::Reply(Reply::new(ReplyCode::HELP, Enhanced::OTHER, "See RFC 2033 and RFC 5321"))
            }
            Command::StartTls => self.starttls(),
            Command::Xclient(address) => self.xclient(address),
            Command::Xforward(attributes) => self.xforward(attributes),
        }
    }

    /// RFC 2033 §4.1; like EHLO, it ends a transaction (RFC 5321 §4.1.4).
    fn lhlo(&mut self, client: ClientName) -> Step {
        self.reset();
        self.client = Some(client);
        let mut capabilities = vec![
            Capability::Pipelining,
            Capability::EnhancedStatusCodes,
            Capability::EightBitMime,
            Capability::SmtpUtf8,
            Capability::Chunking,
            Capability::Size(self.rules.message_bytes_max),
        ];
        if self.rules.starttls && !self.encrypted {
            capabilities.push(Capability::StartTls);
        }
        if self.rules.trusts(self.peer) {
            capabilities.extend([Capability::Xclient, Capability::Xforward]);
        }
        Step::Reply(Reply::lhlo(&self.rules.host_name, &capabilities))
    }

    fn mail(&mut self, mail: MailFrom) -> Step {
        if self.client.is_none() {
            return self.out_of_order("Send LHLO first");
        }
        if self.transaction.is_some() {
            return self.out_of_order("Nested MAIL command");
        }
        // RFC 3030 §3: BINARYMIME is not offered, since mail that is stored as lines cannot be arbitrary binary data.
        if mail.body == Body::BinaryMime {
            return self.bad(CommandError::Parameter.reply());
        }
        if mail.size_bytes.is_some_and(|size| size > self.rules.message_bytes_max) {
            return Step::Reply(too_large());
        }
        let text = match mail.reverse_path {
            ReversePath::Null => "Null sender OK",
            ReversePath::Mailbox(_) => "Sender OK",
        };
        // XFORWARD attributes of the message are never mixed with XCLIENT attributes of the connection.
        let origin = self.forwarded.take().or_else(|| self.substitute.clone());
        self.transaction = Some(Transaction::new(mail, origin.unwrap_or_default()));
        Step::Reply(Reply::new(ReplyCode::OK, Enhanced::ADDRESS, text))
    }

    fn rcpt(&mut self, rcpt: RcptTo) -> Step {
        let Some(transaction) = &self.transaction else {
            return self.out_of_order("Send MAIL first");
        };
        if transaction.chunked {
            return self.out_of_order("Mail transaction in progress");
        }
        if transaction.recipients.len() >= self.rules.recipients_max {
            // RFC 5321 §4.5.3.1.10: the client sends the rest in another transaction.
            return Step::Reply(Reply::new(
                ReplyCode::INSUFFICIENT_STORAGE,
                Enhanced::TOO_MANY_RECIPIENTS,
                "Too many recipients",
            ));
        }
        let mailbox = &rcpt.forward_path.0;
        let Some(address) = address_of(mailbox) else {
            // It is longer than any address here.
            return Step::Reply(self.rules.status.refusal(&RecipientRefusal::Unknown));
        };
        self.pending = Some(rcpt);
        Step::Resolve(address)
    }

    /// Handles the outcome of [`Step::Resolve`].
    pub(crate) fn resolved(&mut self, outcome: Result<Recipient, RecipientRefusal>) -> Reply {
        let pending = self.pending.take();
        let recipient = match outcome {
            Ok(recipient) => recipient,
            Err(refusal) => return self.rules.status.refusal(&refusal),
        };
        if let Some((transaction, rcpt)) = self.transaction.as_mut().zip(pending) {
            transaction.recipients.push(Accepted { path: rcpt.forward_path, recipient });
        }
        Reply::new(ReplyCode::OK, Enhanced::RECIPIENT_VALID, "Recipient OK")
    }

    fn data(&mut self) -> Step {
        match &self.transaction {
            None => self.out_of_order("Send MAIL first"),
            Some(transaction) if transaction.chunked => self.out_of_order("DATA is not allowed after BDAT"),
            // RFC 2033 §4.2: 503 when no RCPT was accepted.
            Some(transaction) if transaction.recipients.is_empty() => self.no_recipients(),
            Some(_) => Step::Data,
        }
    }

    fn bdat(&mut self, bytes: u64, last: bool) -> Step {
        match &mut self.transaction {
            Some(transaction) if !transaction.recipients.is_empty() => {
                transaction.chunked = true;
                Step::Chunk { bytes, last }
            }
            // The chunk's bytes follow regardless of the reply (RFC 3030 §2).
            Some(_) => skip(bytes, self.no_recipients()),
            None => skip(bytes, self.out_of_order("Send MAIL first")),
        }
    }

    /// A transaction without accepted recipients stays open until the client ends it.
    fn no_recipients(&mut self) -> Step {
        Step::Reply(Reply::new(
            ReplyCode::BAD_SEQUENCE,
            Enhanced::INVALID_COMMAND,
            "No recipient was accepted",
        ))
    }

    fn starttls(&mut self) -> Step {
        if self.encrypted {
            return self.out_of_order("TLS is already active");
        }
        if !self.rules.starttls {
            return self.bad(Reply::new(
                ReplyCode::NOT_IMPLEMENTED,
                Enhanced::INVALID_COMMAND,
                "TLS is not available",
            ));
        }
        Step::StartTls(Reply::new(ReplyCode::READY, Enhanced::OTHER, "Begin TLS now"))
    }

    /// XCLIENT_README: the session restarts with another client.
    fn xclient(&mut self, address: Option<IpAddr>) -> Step {
        if let Some(refusal) = self.refuse_origin() {
            return refusal;
        }
        self.reset();
        self.client = None;
        self.substitute = Some(Origin { address, queue_id: None });
        Step::Reply(self.greeting())
    }

    /// XFORWARD_README: the attributes are only logged, and apply to one message.
    fn xforward(&mut self, attributes: Vec<Forwarded>) -> Step {
        if let Some(refusal) = self.refuse_origin() {
            return refusal;
        }
        let origin = self.forwarded.get_or_insert_default();
        for attribute in attributes {
            match attribute {
                Forwarded::Address(address) => origin.address = address,
                Forwarded::QueueId(id) => origin.queue_id = id,
            }
        }
        ok("OK")
    }

    /// Refuses XCLIENT or XFORWARD from an untrusted peer or within a transaction.
    fn refuse_origin(&mut self) -> Option<Step> {
        if self.transaction.is_some() {
            return Some(self.out_of_order("Mail transaction in progress"));
        }
        if self.rules.trusts(self.peer) {
            return None;
        }
        Some(self.bad(Reply::new(
            ReplyCode::MAILBOX_UNAVAILABLE,
            Enhanced::SECURITY,
            "Not authorized to use XCLIENT or XFORWARD",
        )))
    }

    /// RFC 3207 §4.2: all state from before TLS is discarded.
    pub(crate) fn on_tls_started(&mut self) {
        self.reset();
        self.client = None;
        self.substitute = None;
        self.encrypted = true;
    }

    /// Returns the current transaction.
    pub(crate) fn transaction(&self) -> Option<&Transaction> {
        self.transaction.as_ref()
    }

    /// Returns the name that the client gave in LHLO.
    pub(crate) fn client_name(&self) -> &str {
        self.client.as_ref().map_or("unknown", ClientName::as_str)
    }

    /// Returns the client's address, unless it is local or unknown.
    pub(crate) fn client_address(&self) -> Option<IpAddr> {
        match (&self.substitute, self.peer) {
            (Some(substitute), _) => substitute.address,
            (None, Peer::Network(address)) => Some(address),
            (None, Peer::Local) => None,
        }
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.encrypted
    }

    /// Ends the transaction, after its final reply or an abort.
    pub(crate) fn reset(&mut self) {
        self.transaction = None;
        self.pending = None;
        self.forwarded = None;
    }

    fn out_of_order(&mut self, text: &str) -> Step {
        self.bad(Reply::new(ReplyCode::BAD_SEQUENCE, Enhanced::INVALID_COMMAND, text))
    }

    /// Counts a command that no correct client sends. A peer that sends many is not an MTA and is disconnected.
    fn bad(&mut self, reply: Reply) -> Step {
        self.bad_commands += 1;
        if self.bad_commands < self.rules.bad_commands_max {
            return Step::Reply(reply);
        }
        Step::Close(Reply::new(ReplyCode::SERVICE_UNAVAILABLE, Enhanced::SECURITY, "Too many bad commands"))
    }
}

/// Converts an envelope mailbox for the resolver.
pub(crate) fn address_of(mailbox: &Mailbox) -> Option<EnvelopeAddress> {
    EnvelopeAddress::parse(&mailbox.to_string())
}

fn ok(text: &str) -> Step {
    Step::Reply(Reply::new(ReplyCode::OK, Enhanced::OTHER, text))
}

fn skip(bytes: u64, answer: Step) -> Step {
    match answer {
        Step::Reply(reply) => Step::Skip(bytes, reply),
        other => other,
    }
}

#[cfg(test)]
mod tests;

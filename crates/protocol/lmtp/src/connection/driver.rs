//! The connection lifecycle: commands, messages, timers and shutdown. The only connection code with a `select!`.

use std::io;
use std::sync::Arc;

use bytes::Buf;
use listener::{Peer, is_unexpected_header};
use lmtp_wire::{Command, DataDecoder, DataProgress, Enhanced, Line, LineFramer, Reply, ReplyCode};
use mailstore::StoreError;
use mailstore::envelope_address::EnvelopeAddress;
use mailstore::ports::content::UPLOAD_CHUNK_BYTES_MAX;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};
use trace_context::command_span;
use tracing::field::{Empty, display};
use tracing::{Instrument, Span};

use super::channel::Channel;
use super::commit::{self, Commit};
use super::incoming::{Destination, Incoming, IncomingLimits, Upload};
use super::lookups::{Lookups, pipelined};
use crate::hops::Hops;
use crate::mail_log::Mail;
use crate::role::Shared;
use crate::session::{Session, Step, Transaction};
use crate::status::{Failure, with_support_code};
use crate::trace::{TRACE_BYTES_MAX, Trace};
use crate::transaction_id::TransactionId;

/// Bytes of a message decoded per step; the output is at most twice as large.
const DECODE_BYTES: usize = UPLOAD_CHUNK_BYTES_MAX / 4;

/// Why a connection is closed.
#[derive(Debug)]
enum Disconnect {
    /// The client disconnected, or is too slow to receive a reply.
    Lost(io::Error),
    /// Close after sending this reply.
    WithReply(Reply),
}

impl From<io::Error> for Disconnect {
    fn from(error: io::Error) -> Self {
        if !is_unexpected_header(&error) {
            return Self::Lost(error);
        }
        let text = "The PROXY protocol is not expected from your address";
        Self::WithReply(Reply::new(ReplyCode::SERVICE_UNAVAILABLE, Enhanced::SYSTEM_NOT_ACCEPTING, text))
    }
}

/// Drives one connection and owns its timers.
pub(crate) struct Driver {
    shared: Arc<Shared>,
    channel: Channel,
    framer: LineFramer,
    session: Session,
    /// The id of the current transaction, created on first use.
    name: Option<TransactionId>,
    /// A message being received with BDAT.
    incoming: Option<Incoming>,
    lookups: Lookups,
}

/// What the driver does after a command.
enum Next {
    Command,
    Tls,
}

impl Driver {
    pub(crate) fn new(shared: Arc<Shared>, channel: Channel, peer: Peer) -> Self {
        Self {
            framer: LineFramer::new(shared.options.line_bytes_max),
            session: Session::new(shared.rules.clone(), peer),
            shared,
            channel,
            name: None,
            incoming: None,
            lookups: Lookups::default(),
        }
    }

    /// Serves the connection until it closes.
    pub(crate) async fn run(mut self) {
        let greeting = self.session.greeting();
        self.channel.reply(&greeting);
        loop {
            match self.step().await {
                Ok(Next::Command) => {}
                Ok(Next::Tls) => {
                    if !Box::pin(self.secure()).await {
                        return;
                    }
                }
                Err(Disconnect::WithReply(reply)) => {
                    self.channel.reply(&reply);
                    return self.channel.close().await;
                }
                Err(Disconnect::Lost(error)) => {
                    tracing::debug!(%error, "client disconnected");
                    return;
                }
            }
        }
    }

    /// Executes one command line, or waits for the rest of it.
    async fn step(&mut self) -> Result<Next, Disconnect> {
        let line = match self.framer.next_line(self.channel.input()) {
            Line::Incomplete => {
                self.channel.flush().await?;
                self.wait().await?;
                return Ok(Next::Command);
            }
            Line::Complete(line) => Command::parse(&line),
            Line::Refused(error) => Err(error),
        };
        let step = self.session.command(line);
        let next = self.execute(step).await?;
        if self.session.transaction().is_none() {
            self.incoming = None;
            self.name = None;
            self.lookups = Lookups::default();
        }
        self.channel.flush_if_full().await?;
        Ok(next)
    }

    async fn wait(&mut self) -> Result<(), Disconnect> {
        let shared = Arc::clone(&self.shared);
        let in_transaction = self.session.transaction().is_some();
        let stopped = async {
            if in_transaction {
                shared.connections.drain.expired().await
            } else {
                shared.connections.drain.begun().await
            }
        };
        let transaction = self.incoming.as_ref().map_or_else(Span::none, |incoming| incoming.span.clone());
        tokio::select! {
            // Between the chunks of a message, the wait is part of its transaction.
            read = self.channel.read_more().instrument(transaction) => Ok(read?),
            () = stopped => Err(stopping()),
            () = sleep(shared.options.timeouts.command_pause_max) => Err(timed_out()),
        }
    }

    async fn execute(&mut self, step: Step) -> Result<Next, Disconnect> {
        match step {
            Step::Reply(reply) => self.channel.reply(&reply),
            Step::Close(reply) => return Err(Disconnect::WithReply(reply)),
            Step::Resolve(address) => self.resolve(&address).await,
            Step::Data => self.data().await?,
            Step::Chunk { bytes, last } => self.chunk(bytes, last).await?,
            Step::Skip(bytes, reply) => {
                self.within_limits(async |driver| driver.receive(bytes, None).await).await?;
                self.channel.reply(&reply);
            }
            Step::StartTls(reply) => return self.begin_tls(&reply).await,
        }
        Ok(Next::Command)
    }

    async fn resolve(&mut self, address: &EnvelopeAddress) {
        let span = command_span!("lmtp.command", command = "rcpt");
        let outcome = match self.lookups.take(address) {
            Some(outcome) => outcome,
            None => {
                let transaction = self.session.transaction();
                let announced = transaction.and_then(|transaction| transaction.mail.size_bytes);
                let following = pipelined(&self.framer, self.channel.input());
                let lookups = self.lookups.resolve(&self.shared, address, following, announced);
                Box::pin(lookups).instrument(span.clone()).await
            }
        };
        span.record("account", outcome.as_ref().ok().map(|recipient| display(recipient.account)));
        let refused = outcome.is_err();
        let mut reply = self.session.resolved(outcome);
        if refused {
            let name = self.name();
            let transaction = self.session.transaction();
            let mail = Mail {
                transaction: name,
                origin: transaction.map(|transaction| &transaction.origin),
                sender: &transaction.map(Transaction::sender).unwrap_or_default(),
                recipient: address.as_str(),
                account: None,
                bytes: None,
                elapsed: None,
            };
            span.in_scope(|| mail.answered(&reply));
            self.shared.instruments.answered(&reply);
            reply = with_support_code(reply, &span).with_id(mail.transaction);
        }
        span.record("outcome", if refused { "no" } else { "ok" });
        self.channel.reply(&reply);
    }

    /// Returns the id of the current transaction.
    fn name(&mut self) -> TransactionId {
        let environment = &self.shared.environment;
        *self.name.get_or_insert_with(|| TransactionId::new(&**environment))
    }

    /// Refuses a message for all recipients before it is received.
    fn refuse(&mut self, transaction: &Transaction, failure: &Failure) {
        let reply = self.shared.rules.status.failure(failure);
        let name = self.name();
        let sender = transaction.sender();
        for accepted in &transaction.recipients {
            let mail = Mail {
                transaction: name,
                origin: Some(&transaction.origin),
                sender: &sender,
                recipient: accepted.recipient.address.as_str(),
                account: Some(accepted.recipient.account),
                bytes: None,
                elapsed: None,
            };
            mail.answered(&reply);
            self.shared.instruments.answered(&reply);
        }
        self.channel.reply(&with_support_code(reply, &Span::current()).with_id(name));
    }

    /// RFC 3207 §4: input between STARTTLS and the handshake is unprotected, and may have been injected in the hope
    /// that it is treated as protected.
    async fn begin_tls(&mut self, reply: &Reply) -> Result<Next, Disconnect> {
        if !self.channel.input().is_empty() {
            return Err(Disconnect::WithReply(Reply::new(
                ReplyCode::BAD_SEQUENCE,
                Enhanced::INVALID_COMMAND,
                "Nothing may follow STARTTLS",
            )));
        }
        self.channel.reply(reply);
        self.channel.flush().await?;
        Ok(Next::Tls)
    }

    async fn secure(&mut self) -> bool {
        let Some(server) = self.shared.starttls.clone() else {
            return false;
        };
        let drain = &self.shared.connections.drain;
        let started = self.channel.start_tls(&server, drain).await;
        if started {
            self.session.on_tls_started();
        }
        started
    }

    /// DATA: 354, the message, one reply for each recipient.
    async fn data(&mut self) -> Result<(), Disconnect> {
        let Some(transaction) = self.session.transaction().cloned() else {
            return Ok(());
        };
        let mut incoming = self.begin(&transaction, None).await;
        if let Err(failure) = &incoming.upload {
            incoming.span.in_scope(|| self.refuse(&transaction, failure));
            self.session.reset();
            return Ok(());
        }
        self.channel
            .reply(&Reply::bare(ReplyCode::START_MAIL_INPUT, "Start mail input; end with <CRLF>.<CRLF>"));
        self.channel.flush().await?;
        let span = incoming.span.clone();
        self.within_limits(async |driver| driver.receive_data(&mut incoming).instrument(span).await).await?;
        self.commit(incoming, transaction).await
    }

    /// BDAT (RFC 3030 §2): data without dot-stuffing. A failure is reported at the end of the next chunk, and for each
    /// recipient after the last chunk.
    async fn chunk(&mut self, bytes: u64, last: bool) -> Result<(), Disconnect> {
        let Some(transaction) = self.session.transaction().cloned() else {
            return Ok(());
        };
        let mut incoming = match self.incoming.take() {
            Some(incoming) => incoming,
            None => self.begin(&transaction, last.then_some(bytes)).await,
        };
        let span = incoming.span.clone();
        self.within_limits(async |driver| driver.receive(bytes, Some(&mut incoming)).instrument(span).await)
            .await?;
        if last {
            return self.commit(incoming, transaction).await;
        }
        let reply = match &incoming.upload {
            Ok(_) => Reply::new(ReplyCode::OK, Enhanced::OTHER, "Chunk received"),
            Err(failure) => with_support_code(self.shared.rules.status.failure(failure), &incoming.span)
                .with_id(incoming.name),
        };
        self.channel.reply(&reply);
        self.incoming = Some(incoming);
        Ok(())
    }

    /// Starts storing a message, beginning with its trace fields.
    async fn begin(&mut self, transaction: &Transaction, exact: Option<u64>) -> Incoming {
        let name = self.name();
        let shared = &self.shared;
        let span = command_span!("lmtp.transaction", transaction = %name, bytes = Empty);
        // The announced size is an estimate (RFC 1870 §5), and fetchmail deletes a message that is refused as too large.
        let bytes_max = exact.unwrap_or(u64::MAX).min(shared.rules.message_bytes_max);
        let storage_max = shared.options.timeouts.storage_max;
        let destination = Destination {
            delivery: Arc::clone(&shared.delivery),
            recipients: transaction.distinct().0,
            size_max: bytes_max.saturating_add(TRACE_BYTES_MAX),
            storage_max,
        };
        let upload = if exact.is_some() {
            let begun = destination.begin(destination.size_max);
            begun.instrument(span.clone()).await
        } else {
            Ok(Upload::Later(destination))
        };
        let only = match transaction.recipients.as_slice() {
            [accepted] => Some(accepted),
            _ => None,
        };
        span.record("account", only.map(|accepted| display(accepted.recipient.account)));
        let trace = Trace {
            reverse_path: &transaction.mail.reverse_path,
            client_name: self.session.client_name(),
            client: self.session.client_address(),
            host_name: &shared.options.host_name,
            smtputf8: transaction.mail.smtputf8,
            encrypted: self.session.is_encrypted(),
            transaction: name,
            recipient: only.map(|accepted| &accepted.path),
            now: shared.environment.now(),
        };
        let limits = IncomingLimits { bytes_max, storage_max };
        let hops = Hops::new(only.map(|accepted| &accepted.recipient.address));
        Incoming::new(name, span, upload, limits, &trace.encode(), hops)
    }

    /// Runs `receive` under the per-message timeout and the drain deadline.
    async fn within_limits<T>(
        &mut self,
        receive: impl AsyncFnOnce(&mut Self) -> Result<T, Disconnect>,
    ) -> Result<T, Disconnect> {
        let shared = Arc::clone(&self.shared);
        tokio::select! {
            received = receive(self) => received,
            () = shared.connections.drain.expired() => Err(stopping()),
            () = sleep(shared.options.timeouts.data_max) => Err(timed_out()),
        }
    }

    /// Receives a message up to its final dot. After a failure the rest is discarded, because the reply can only follow
    /// the message.
    async fn receive_data(&mut self, incoming: &mut Incoming) -> Result<(), Disconnect> {
        let mut decoder = DataDecoder::new();
        let mut decoded = Vec::new();
        loop {
            let input = self.channel.input();
            let length = input.len().min(DECODE_BYTES);
            let data = input.get(..length).unwrap_or_default();
            let progress = decoder.decode(data, &mut decoded);
            incoming.push(&decoded).await;
            decoded.clear();
            match progress {
                DataProgress::Finished { consumed } => {
                    input.advance(consumed.min(length));
                    return Ok(());
                }
                DataProgress::More => input.advance(length),
            }
            if input.is_empty() {
                self.read_within_message().await?;
            }
        }
    }

    /// Receives `bytes` bytes of a message, or discards them.
    async fn receive(&mut self, bytes: u64, mut incoming: Option<&mut Incoming>) -> Result<(), Disconnect> {
        let mut missing = bytes;
        while missing > 0 {
            if self.channel.input().is_empty() {
                self.read_within_message().await?;
            }
            let ready = self.channel.input().len().min(UPLOAD_CHUNK_BYTES_MAX / 2);
            let length = usize::try_from(missing).map_or(ready, |missing| ready.min(missing));
            let data = self.channel.input().split_to(length);
            missing -= length as u64;
            if let Some(incoming) = &mut incoming {
                incoming.push(&data).await;
            }
        }
        Ok(())
    }

    async fn read_within_message(&mut self) -> Result<(), Disconnect> {
        match self.channel.read_data().await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => Err(timed_out()),
            read => Ok(read?),
        }
    }

    /// Delivers a complete message and replies for each recipient, in RCPT order (RFC 2033 §4.2).
    async fn commit(&mut self, mut incoming: Incoming, transaction: Transaction) -> Result<(), Disconnect> {
        let span = incoming.span.clone();
        incoming.finish().instrument(span.clone()).await;
        let name = incoming.name;
        let count = transaction.recipients.len();
        self.session.reset();
        let replies = commit::start(&self.shared, Commit::new(incoming, transaction));
        self.send_replies(replies, name, count).instrument(span).await
    }

    async fn send_replies(
        &mut self,
        mut replies: mpsc::Receiver<(usize, Reply)>,
        name: TransactionId,
        count: usize,
    ) -> Result<(), Disconnect> {
        let deadline = Instant::now() + self.channel.timeouts.delivery_max;
        let mut known: Vec<Option<Reply>> = vec![None; count];
        let mut sent = 0;
        while sent < count {
            let Ok(Some((index, reply))) = timeout_at(deadline, replies.recv()).await else {
                break;
            };
            if let Some(slot) = known.get_mut(index) {
                *slot = Some(reply);
            }
            while let Some(Some(reply)) = known.get(sent) {
                self.channel.reply(reply);
                sent += 1;
            }
            self.channel.flush().await?;
        }
        let unknown = Failure::Store(StoreError::OutcomeUnknown);
        let unknown =
            || with_support_code(self.shared.rules.status.failure(&unknown), &Span::current()).with_id(name);
        for reply in known.into_iter().skip(sent) {
            self.channel.reply(&reply.unwrap_or_else(unknown));
        }
        Ok(())
    }
}

fn stopping() -> Disconnect {
    Disconnect::WithReply(Reply::new(
        ReplyCode::SERVICE_UNAVAILABLE,
        Enhanced::SYSTEM_NOT_ACCEPTING,
        "Server is stopping, try again later",
    ))
}

fn timed_out() -> Disconnect {
    Disconnect::WithReply(Reply::new(
        ReplyCode::SERVICE_UNAVAILABLE,
        Enhanced::BAD_CONNECTION,
        "Timeout exceeded",
    ))
}

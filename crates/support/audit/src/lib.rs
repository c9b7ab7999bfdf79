//! Entries of the audit log: who did what, from where, to which account, and with what result.
//!
//! An entry is a `tracing` event with the target [`TARGET`]. `observability` writes it as a line of JSON.
//!
//! Not here: the decision who may do what (`admin-access`), and the output.
#![deny(missing_docs)]

use std::borrow::Cow;
use std::fmt::Display;
use std::net::IpAddr;

/// The target of audit events.
pub const TARGET: &str = "facteur::audit";

/// Escapes the characters beyond ASCII that control a terminal, break a line or reorder text, such as U+202E. The form
/// `\u202e` keeps JSON valid and its values unchanged.
#[must_use]
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    let is_control = |c: char| matches!(c, '\u{80}'..='\u{9f}' | '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if !text.contains(is_control) {
        return text.into();
    }
    let escape = |c: char| {
        if is_control(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() }
    };
    text.chars().map(escape).collect()
}

/// How an actor proved who they are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Via {
    /// By access to the admin socket.
    Socket,
    /// With a certificate of the cluster's CA.
    Certificate,
    /// With an API token.
    Token,
    /// By logging in to an account.
    Login,
}

impl Via {
    fn as_str(self) -> &'static str {
        match self {
            Self::Socket => "socket",
            Self::Certificate => "certificate",
            Self::Token => "token",
            Self::Login => "login",
        }
    }
}

/// Who acts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Actor {
    /// The name of the certificate, token or account, or the Unix user.
    pub name: String,
    /// How the name was proved.
    pub via: Via,
    /// The client's address, if it came over the network.
    pub address: Option<IpAddr>,
}

/// How an action ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// A long action has begun; a second entry follows.
    Started,
    /// The action succeeded.
    Ok,
    /// The actor may not do it.
    Denied,
    /// The action failed.
    Failed,
    /// The action was interrupted and may have taken effect.
    Unknown,
}

impl Outcome {
    fn as_str(self) -> &'static str {
        match self {
            Self::Started => "started",
            Self::Ok => "ok",
            Self::Denied => "denied",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }
}

/// An action in progress. If it is dropped unfinished, as when its client disconnects, it is logged with
/// [`Outcome::Unknown`].
#[derive(Debug)]
#[must_use = "an entry that is not finished is logged as unknown"]
pub struct Entry {
    actor: Actor,
    action: &'static str,
    /// The address or id of the account acted on.
    pub account: Option<String>,
    /// The domain acted on.
    pub domain: Option<String>,
    /// The arguments that tell what changed. Never a secret.
    pub detail: Option<String>,
    is_finished: bool,
}

impl Entry {
    /// Begins an action.
    pub fn new(actor: &Actor, action: &'static str) -> Self {
        Self { actor: actor.clone(), action, account: None, domain: None, detail: None, is_finished: false }
    }

    /// Names the account acted on.
    pub fn on_account(mut self, account: impl Display) -> Self {
        self.account = Some(account.to_string());
        self
    }

    /// Adds what changed.
    pub fn with_detail(mut self, detail: impl Display) -> Self {
        self.detail = Some(detail.to_string());
        self
    }

    /// Logs that a long action has begun.
    pub fn log_start(&self) {
        self.log(Outcome::Started, None);
    }

    /// Logs the outcome, with the error if there was one.
    pub fn finish(mut self, outcome: Outcome, error: Option<&dyn Display>) {
        self.is_finished = true;
        self.log(outcome, error);
    }

    /// Logs success or failure.
    pub fn finish_with<T, E: Display>(self, result: &Result<T, E>) {
        match result {
            Ok(_) => self.finish(Outcome::Ok, None),
            Err(error) => self.finish(Outcome::Failed, Some(error)),
        }
    }

    fn log(&self, outcome: Outcome, error: Option<&dyn Display>) {
        tracing::info!(
            target: TARGET,
            actor = self.actor.name,
            via = self.actor.via.as_str(),
            address = self.actor.address.map(|address| address.to_canonical().to_string()),
            action = self.action,
            account = self.account,
            domain = self.domain,
            detail = self.detail,
            result = outcome.as_str(),
            error = error.map(ToString::to_string),
        );
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        if !self.is_finished {
            self.log(Outcome::Unknown, None);
        }
    }
}

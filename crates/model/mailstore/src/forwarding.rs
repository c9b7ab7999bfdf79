//! Team addresses, forwards and vacation replies.
//!
//! A team address is an account with the mark [`TEAM`](crate::border::AccountMarks::TEAM). Nobody can log in to it, and its
//! outgoing queue holds each message until all targets have their copies.

use std::collections::BTreeSet;

use bytes::Bytes;

use crate::address::{Address, to_ascii_address};
use crate::annotation::EntryName;
use crate::error::Refusal;
use crate::error::StoreError;
use crate::limits::{FORWARD_TARGETS_MAX, TEAM_TARGETS_MAX};
use crate::target::{BoundTargets, Target};
use crate::time::Timestamp;

/// Maximum length of a target, in bytes (RFC 5321 §4.5.3.1.3).
const TARGET_BYTES_MAX: usize = 254;
/// Maximum size of the text of a vacation reply, in bytes.
pub const VACATION_BYTES_MAX: usize = 16 * 1024;
/// Maximum size of its subject, in bytes.
const SUBJECT_BYTES_MAX: usize = 500;

/// The addresses to which mail is passed on.
pub type Targets = BTreeSet<Address>;

/// What an account does with its mail, beside its Sieve script.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Forwarding {
    /// The forward, or the targets of a team address.
    pub forward: Forward<Target>,
    /// The vacation reply.
    pub vacation: Option<Vacation>,
}

/// Where mail is passed on to: addresses in a request, and [`Target`]s once it is stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Forward<T = Address> {
    /// Empty if nothing is forwarded.
    pub targets: BTreeSet<T>,
    /// Whether the account also gets the message.
    pub keeps_copy: bool,
}

/// An automatic reply (RFC 5230).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Vacation {
    /// `None` for `Auto:` and the subject of the message.
    pub subject: Option<String>,
    /// Plain text, with LF between its lines.
    pub text: String,
    /// When the replies begin; `None` for at once.
    pub start: Option<Timestamp>,
    /// When the replies end; `None` for never.
    pub end: Option<Timestamp>,
}

/// A vacation reply as JMAP has it, which can also be disabled or have HTML.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct VacationState {
    /// What delivery sends.
    pub enabled: Option<Vacation>,
    /// What JMAP has last set: the value of the owner's annotation [`VacationState::entry`].
    pub saved: Option<Bytes>,
}

/// Replaces a [`VacationState`], unless it has changed since it was read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VacationSwap {
    /// What was read.
    pub expected: VacationState,
    /// The new state.
    pub new: VacationState,
}

/// A change of some targets of a team address. The others stay, also under concurrent changes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TargetChange<T = Address> {
    /// Whether all present targets are removed first.
    pub replaces: bool,
    /// The targets to add.
    pub added: BTreeSet<T>,
    /// The targets to remove.
    pub removed: BTreeSet<T>,
}

/// Commands on [`Forwarding`]. All are idempotent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ForwardingCommand {
    /// Replaces the forward of an account.
    SetForward(Forward<Target>),
    /// Changes the forward of an account. Its other targets keep their bindings.
    ChangeForward {
        /// The targets to add and remove.
        change: TargetChange<Target>,
        /// Whether the account also gets the mail, if that changes. A new forward keeps a copy by default.
        keeps_copy: Option<bool>,
    },
    /// Replaces or removes the vacation reply of an account.
    SetVacation(Option<Vacation>),
    /// Replaces the vacation reply together with its annotation, or is rejected with
    /// [`DecisionConflict`](crate::Rejection::DecisionConflict).
    SwapVacation(Box<VacationSwap>),
    /// Creates a team address, turns an account that is being restored into one, or replaces the targets of one.
    MakeTeam {
        /// The address, if the account is to be created. One entry does both, so that no interruption leaves a mailbox.
        creates: Option<Address>,
        /// The targets.
        targets: BoundTargets,
        /// Whether an identity source determines them.
        is_from_source: bool,
    },
    /// Changes the targets of a team address, unless an identity source determines them.
    ChangeTargets(TargetChange<Target>),
    /// Replaces the first target of each pair with the second, unless it has been changed in the meantime.
    Rebind(Vec<(Target, Target)>),
    /// Sets the mark [`TARGET`](crate::border::AccountMarks::TARGET).
    MarkAsTarget,
}

/// Why such a command is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ForwardingError {
    /// [`TEAM_TARGETS_MAX`] or [`FORWARD_TARGETS_MAX`] would be exceeded.
    #[error(
        "too many targets: a team address can have {TEAM_TARGETS_MAX}, and a forward {FORWARD_TARGETS_MAX}"
    )]
    TooManyTargets,
    /// The address's mail would go nowhere.
    #[error("a team address needs at least one target")]
    NoTargets,
    /// Mail would come back.
    #[error(
        "the targets are circular: one leads back to this address, directly or through team addresses and forwards"
    )]
    Circular,
    /// The command is for accounts.
    #[error("this is a team address, which has neither a mailbox nor a login")]
    IsTeam,
    /// The command is for team addresses.
    #[error("this is an account, not a team address")]
    NotTeam,
    /// The mail could not be sent.
    #[error(
        "forwards, vacation replies, scripts that send mail and external targets need `submission.smarthost`, which is not set"
    )]
    NoSmarthost,
    /// The site forbids it.
    #[error("the site allows no forwards (`sieve.redirects_max` is 0)")]
    SwitchedOff,
    /// A forward would be a way around that.
    #[error("the account may not send mail, so it cannot set a forward or a vacation reply")]
    SendingOff,
}

impl From<ForwardingError> for StoreError {
    fn from(error: ForwardingError) -> Self {
        Self::Rejected(error.into())
    }
}

/// Parses a target: a mail address that needs no quotes. All spellings of its domain give the same result.
#[must_use]
pub fn parse_target(text: &str) -> Option<Address> {
    let address = Address::for_new_account(text.trim()).filter(|address| address.domain().is_some())?;
    let address =
        to_ascii_address(address.as_str()).and_then(|ascii| Address::parse(&ascii)).unwrap_or(address);
    let is_dot_atom = address.local_part().split('.').all(|atom| !atom.is_empty());
    (is_dot_atom && address.as_str().len() <= TARGET_BYTES_MAX).then_some(address)
}

impl<T> Default for Forward<T> {
    fn default() -> Self {
        Self { targets: BTreeSet::new(), keeps_copy: false }
    }
}

impl<T> Default for TargetChange<T> {
    fn default() -> Self {
        Self { replaces: false, added: BTreeSet::new(), removed: BTreeSet::new() }
    }
}

impl TargetChange<Target> {
    /// Applies the change. An added target replaces one with its address that has no account.
    pub fn apply_to(&self, targets: &mut BoundTargets) {
        let added: BTreeSet<_> = self.added.iter().map(|target| &target.address).collect();
        targets.retain(|target| {
            let is_displaced = target.account().is_none() && added.contains(&target.address);
            !(self.replaces || is_displaced || self.removed.iter().any(|removed| removed.is_same(target)))
        });
        targets.extend(self.added.iter().cloned());
    }
}

impl Forward<Target> {
    /// Applies [`ForwardingCommand::ChangeForward`].
    pub fn change(&mut self, change: &TargetChange<Target>, keeps_copy: Option<bool>) {
        let keeps_copy = keeps_copy.unwrap_or(self.keeps_copy || self.targets.is_empty());
        change.apply_to(&mut self.targets);
        self.keeps_copy = keeps_copy && !self.targets.is_empty();
    }
}

impl VacationState {
    /// Returns the name of the annotation.
    #[must_use]
    pub fn entry() -> EntryName {
        EntryName::known("/private/vendor/facteur/jmap/vacation")
    }
}

impl Vacation {
    /// Normalises a reply as a user has typed it.
    pub fn checked(self) -> Result<Self, Refusal> {
        let text = self.text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n");
        let subject =
            self.subject.map(|subject| subject.trim().to_owned()).filter(|subject| !subject.is_empty());
        let is_control = |character: char| character.is_control() && !matches!(character, '\n' | '\t');
        match &subject {
            _ if text.trim().is_empty() => Err(Refusal::VacationEmpty),
            _ if text.len() > VACATION_BYTES_MAX => Err(Refusal::VacationTooLong),
            _ if text.contains(is_control) => Err(Refusal::VacationCharacter),
            Some(subject) if subject.len() > SUBJECT_BYTES_MAX => Err(Refusal::VacationSubjectTooLong),
            Some(subject) if subject.contains(char::is_control) => Err(Refusal::VacationSubjectCharacter),
            _ if self.start.zip(self.end).is_some_and(|(start, end)| end <= start) => {
                Err(Refusal::VacationPeriod)
            }
            _ => Ok(Self { subject, text: text.trim_end().to_owned(), ..self }),
        }
    }

    /// Returns whether no more replies will be sent. Such a reply only keeps its text.
    #[must_use]
    pub fn has_ended(&self, now: Timestamp) -> bool {
        self.end.is_some_and(|end| end <= now)
    }

    /// Returns whether replies are sent at this time.
    #[must_use]
    pub fn is_active(&self, now: Timestamp) -> bool {
        self.start.is_none_or(|start| start <= now) && !self.has_ended(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_plain_addresses_in_one_spelling() {
        let parsed = |text| parse_target(text).map(|target| target.to_string());
        assert_eq!(parsed(" Ada+x@Bücher.example ").as_deref(), Some("ada+x@xn--bcher-kva.example"));
        let long = format!("{}@example.org", "a".repeat(250));
        for text in [
            "ada",
            "*@example.org",
            "a..b@example.org",
            ".a@example.org",
            "a b@example.org",
            "<a@example.org>",
            "a@b@c",
            "a\"@c",
            &long,
        ] {
            assert_eq!(parsed(text), None, "{text}");
        }
    }

    #[test]
    fn vacation_is_normalised_or_refused_with_its_cause() {
        let checked = |subject: &str, text: &str| {
            let (subject, text) = (Some(subject.to_owned()), text.to_owned());
            Vacation { subject, text, start: None, end: None }.checked()
        };
        assert_eq!(checked(" ", "\u{feff}Away\r\nuntil\rMay\r\n"), checked("", "Away\nuntil\nMay"));
        assert_eq!(checked("", "Away").map(|vacation| vacation.subject), Ok(None));
        assert_eq!(checked("", " \n"), Err(Refusal::VacationEmpty));
        assert_eq!(checked("", "A\0w\0"), Err(Refusal::VacationCharacter));
        assert_eq!(checked("Away\r\nBcc: eve@example.org", "Away"), Err(Refusal::VacationSubjectCharacter));
    }
}

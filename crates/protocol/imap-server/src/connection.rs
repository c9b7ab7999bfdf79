//! One connection: the driver that owns its socket and timers, and the context for command handlers.

pub(crate) mod client;
pub(crate) mod control;
pub(crate) mod driver;
pub(crate) mod location;
pub(crate) mod notify;
pub(crate) mod passthrough;
mod progress;
pub(crate) mod sync;
mod upgrade;
pub(crate) mod visible;

pub(crate) use upgrade::{Upgrade, transport as new_transport};

use std::sync::Arc;

use imap_wire::command::SessionState;
use imap_wire::frame::Limits;
use imap_wire::parse::ParseOptions;
use imap_wire::response::{ResponseCode, Status};
use imap_wire::types::Capability;
use listener::{AdmissionPermit, Client as Peer, Limit, Protection};
use logins::{Mechanisms, Stage};
use mailstore::name_style::NameStyle;

use crate::account_handle::AccountHandle;
use crate::capability::{Offer, advertised, is_backend_independent, is_scram, message_limit};
use crate::commands::Pipeline;
use crate::completion::{Completion, Failure};
use crate::options::ProxyOptions;
use crate::services::Services;
use crate::session::selected::Selected;
use crate::session::{LoggedIn, Session};
use client::Client;
use control::Control;
use passthrough::PassthroughSession;

/// A command handler's context: the session, the client and the process-wide services.
pub(crate) struct Connection {
    pub(crate) services: Arc<Services>,
    pub(crate) client: Client,
    pub(crate) session: Session,
    pub(crate) pipeline: Pipeline,
    pub(crate) security: Protection,
    /// `imap` or `imaps`, in metrics.
    pub(crate) protocol: &'static str,
    /// The remote peer.
    pub(crate) peer: Peer,
    /// The webmail that supplied `peer` as its originating client.
    pub(crate) webmail: Option<Peer>,
    pub(crate) control: Arc<Control>,
    /// The stream change to apply once the current command completes.
    pub(crate) upgrade: Option<Upgrade>,
    /// The session that UNAUTHENTICATE ended, to be released once the command completes.
    pub(crate) ended_session: Option<Arc<AccountHandle>>,
    /// The passthrough session to start once the login response is sent.
    pub(crate) passthrough: Option<PassthroughSession>,
    /// The connection's state in metrics.
    pub(crate) stage: Stage,
    /// The permit for a pre-auth connection; released at login.
    pub(crate) before_login: Option<AdmissionPermit>,
    /// The connection permit.
    pub(crate) _permit: AdmissionPermit,
}

impl Connection {
    /// Returns the buffer that responses are written to.
    pub(crate) fn out(&mut self) -> &mut Vec<u8> {
        self.client.transport.output()
    }

    /// Writes a status response in the client's chosen language.
    pub(crate) fn write_status(&mut self, status: Status<'_>) {
        let language = self.session.language;
        language.write(status, self.out());
    }

    /// Returns the inputs that currently determine the capabilities.
    pub(crate) fn offer(&self) -> Offer {
        let options = &self.services.options;
        let logins = &self.services.logins.options;
        Offer {
            logged_in: self.session.login.is_some(),
            starttls: self.security.starttls.is_some() && !self.security.encrypted,
            logins: Mechanisms::offered(logins, &self.peer, &self.security),
            compress: options.compress,
            compressed: self.session.compressed,
            unauthenticate: options.unauthenticate,
            append_bytes_max: options.command.append_bytes_max,
            sieve_server: options.sieve_server,
        }
    }

    /// Drops the originating address that a webmail supplied, so that limits and logs use the webmail's own again.
    pub(crate) fn forget_originating_ip(&mut self) {
        if let Some(webmail) = self.webmail.take() {
            self.peer = webmail;
        }
    }

    /// Records that a limit closes the connection.
    pub(crate) fn record_rejection(&self, limit: Limit) {
        let Services { logins, connections, .. } = &*self.services;
        logins.record_rejection(connections, limit, self.protocol, &self.peer);
    }

    /// Returns the capabilities currently advertised.
    pub(crate) fn capabilities(&self) -> Vec<Capability> {
        let options = &self.services.options;
        let mut list = advertised(self.offer().capabilities(), &options.hidden_capabilities);
        if !options.logins.announces_scram() {
            list.retain(|capability| !is_scram(*capability));
        }
        if self.session.login.is_some() {
            list.extend(message_limit(&options.command));
        } else if options.logins.backends.is_some() {
            // Some clients keep the pre-login capabilities, and their backend may support fewer.
            list.retain(|capability| is_backend_independent(*capability));
        }
        if self.session.needs_numbers {
            list.retain(|capability| *capability != Capability::UidOnly);
        }
        list
    }

    /// Returns the post-login state. The command table ensures that handlers calling this run only after login.
    pub(crate) fn login(&self) -> Result<&LoggedIn, Failure> {
        self.session.login.as_ref().ok_or_else(|| Completion::bad("Log in first").into())
    }

    pub(crate) fn login_mut(&mut self) -> Result<&mut LoggedIn, Failure> {
        self.session.login.as_mut().ok_or_else(|| Completion::bad("Log in first").into())
    }

    /// Returns the store of the selected mailbox's account.
    pub(crate) fn store(&self) -> Result<Arc<AccountHandle>, Failure> {
        Ok(Arc::clone(&self.login()?.selected_store))
    }

    /// Returns the store of the user's own account.
    pub(crate) fn own_store(&self) -> Result<Arc<AccountHandle>, Failure> {
        Ok(Arc::clone(&self.login()?.store))
    }

    /// Returns whether this mailbox is selected.
    pub(crate) fn has_selected(&self, location: &location::MailboxLocation) -> bool {
        let login = self.session.login.as_ref();
        login.is_some_and(|login| {
            let selected = login.selected.as_ref();
            selected.is_some_and(|selected| location.is(&login.selected_store, &selected.name))
        })
    }

    /// Returns the key that identifies the selected mailbox across accounts.
    pub(crate) fn selected_key(&self) -> Option<location::MailboxKey> {
        let login = self.session.login.as_ref()?;
        let selected = login.selected.as_ref()?;
        Some((login.selected_store.account(), selected.mailbox))
    }

    pub(crate) fn selected(&self) -> Result<&Selected, Failure> {
        let selected = self.session.selected();
        selected.ok_or_else(|| Completion::bad("No mailbox is selected").into())
    }

    pub(crate) fn selected_mut(&mut self) -> Result<&mut Selected, Failure> {
        let selected = self.session.selected_mut();
        selected.ok_or_else(|| Completion::bad("No mailbox is selected").into())
    }

    /// Returns the selected mailbox if it may be changed.
    pub(crate) fn writable(&self) -> Result<&Selected, Failure> {
        let selected = self.selected()?;
        if selected.is_read_write() {
            return Ok(selected);
        }
        Err(Completion::no(ResponseCode::ReadOnly, "Mailbox is open for reading only").into())
    }

    /// Moves the connection to another state in the metrics.
    pub(crate) fn enter(&mut self, stage: Stage) {
        let stages = &self.services.logins.metrics;
        stages.stage(self.protocol, Some(self.stage), Some(stage));
        self.stage = stage;
    }

    /// Updates the metrics to match the session's state.
    pub(crate) fn enter_state(&mut self) {
        self.enter(match self.session.state() {
            SessionState::NotAuthenticated | SessionState::Logout => Stage::NotAuthenticated,
            SessionState::Authenticated => Stage::Authenticated,
            SessionState::Selected => Stage::Selected,
        });
    }

    /// Returns how clients spell mailbox names. Names of `imap_wire` have that spelling, and those of `mailstore` do not.
    pub(crate) fn name_style(&self) -> &NameStyle {
        &self.services.options.name_style
    }

    /// Returns the current parser options.
    pub(crate) fn parse_options(&self) -> ParseOptions {
        ParseOptions { names: self.session.enabled.names(), rev2: self.session.enabled.rev2, strict: false }
    }

    /// Reconfigures the framer and transport for the session's state: limits rise at login, and the grammar changes
    /// with ENABLE.
    pub(crate) fn adjust_client(&mut self) {
        let logged_in = self.session.login.is_some();
        let limits = limits(&self.services.options, logged_in);
        let output_bytes_max = upgrade::output_bytes_max(&self.services.options, logged_in);
        self.client.transport.set_output_bytes_max(output_bytes_max);
        self.client.framer.set_limits(limits);
        let options = self.parse_options();
        self.client.framer.set_options(options);
    }
}

/// Returns how many bytes of a rejected command are discarded after login to keep the session alive: as many as an
/// accepted command may have.
pub(crate) fn discard_bytes_max(options: &ProxyOptions) -> u64 {
    let command = &options.command;
    u64::from(command.append_bytes_max).max(command.command_bytes_max as u64)
}

/// Returns the framer's buffering limits.
pub(crate) fn limits(options: &ProxyOptions, logged_in: bool) -> Limits {
    let before = &options.before_login;
    let after = &options.command;
    if logged_in {
        return Limits {
            line_bytes_max: after.line_bytes_max,
            literal_bytes_max: after.command_bytes_max as u64,
            command_bytes_max: after.command_bytes_max,
            non_synchronising_bytes_max: u64::MAX,
            skip_bytes_max: discard_bytes_max(options),
        };
    }
    Limits {
        line_bytes_max: before.command_bytes_max,
        literal_bytes_max: before.literal_bytes_max as u64,
        command_bytes_max: before.command_bytes_max,
        non_synchronising_bytes_max: before.literal_bytes_max as u64,
        skip_bytes_max: 0,
    }
}

//! The ManageSieve session: executes commands and returns replies.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use futures::FutureExt;
use futures::future::{self, BoxFuture};
use line_protocol::{Connection, LINE_BYTES_MAX, Next, Service, ServiceParts, Session};
use listener::Environment;
use logins::StorageSession;
use mailstore::StoreError;
use mailstore::ports::{Login, Scripts};
use sasl::Secret;
use sieve::Extension;

use crate::check::ScriptChecker;
use crate::options::ManageSieveOptions;
use crate::reply::{Code, Reply};
use crate::scripts::AccountScripts;
use crate::wire::{self, Command, Framer, TooLong, write_string};

pub(crate) type Failure = line_protocol::Failure<Reply>;

/// Creates the ManageSieve service on top of the script storage. It serves nothing until it is given a listener or a
/// connection.
#[must_use]
pub fn service(options: ManageSieveOptions, scripts: Arc<dyn Scripts>, parts: ServiceParts) -> Service {
    let shared = Arc::new(Shared {
        checker: ScriptChecker::new(options.scripts.clone()),
        options: options.clone(),
        scripts,
        environment: Arc::clone(&parts.environment),
    });
    let begin = move || ManageSieve { shared: Arc::clone(&shared), framer: Framer::default(), open: None };
    Service::new(options.service, parts, begin)
}

/// State shared by all sessions.
pub(crate) struct Shared {
    pub(crate) options: ManageSieveOptions,
    pub(crate) scripts: Arc<dyn Scripts>,
    pub(crate) environment: Arc<dyn Environment>,
    pub(crate) checker: ScriptChecker,
}

/// The Sieve extensions that every ManageSieve server supports.
const BASELINE_EXTENSIONS: [&str; 10] = [
    "fileinto",
    "reject",
    "envelope",
    "vacation",
    "subaddress",
    "relational",
    "comparator-i;ascii-numeric",
    "imap4flags",
    "copy",
    "body",
];

/// One session.
pub(crate) struct ManageSieve {
    pub(crate) shared: Arc<Shared>,
    framer: Framer,
    /// Set while a user is logged in.
    pub(crate) open: Option<Authenticated>,
}

/// The authenticated state.
pub(crate) struct Authenticated {
    pub(crate) scripts: AccountScripts,
    /// The account's address.
    owner: String,
}

#[async_trait]
impl Session for ManageSieve {
    type Reply = Reply;

    const PROTOCOL: &'static str = "managesieve";
    const COMMANDS: &'static [&'static str] = &[
        "authenticate",
        "capability",
        "checkscript",
        "deletescript",
        "getscript",
        "havespace",
        "listscripts",
        "logout",
        "noop",
        "putscript",
        "renamescript",
        "setactive",
        "starttls",
        "unauthenticate",
    ];

    fn span(command: &'static str, client: IpAddr) -> tracing::Span {
        line_protocol::command_span!("managesieve.command", command = command, client.address = %client)
    }

    fn greeting(&mut self, connection: &mut Connection) -> Reply {
        self.write_capabilities(connection);
        Reply::ok("Facteur ready")
    }

    /// RFC 5804 §2.2: the capabilities are sent again, and clients wait for them.
    fn on_tls_started(&mut self, connection: &mut Connection) -> Option<Reply> {
        self.write_capabilities(connection);
        Some(Reply::ok("TLS negotiation successful"))
    }

    fn take_command(&mut self, input: &mut &[u8]) -> Option<Result<Vec<u8>, Reply>> {
        // Scripts cannot be sent before login.
        let script_bytes_max = match self.open {
            Some(_) => self.shared.checker.bytes_max(),
            None => 0,
        };
        let taken = self.framer.take(input, LINE_BYTES_MAX + script_bytes_max)?;
        let too_long = |TooLong| Reply::no("Command exceeds the maximum script size").with(Code::MaxSize);
        Some(taken.map_err(too_long))
    }

    fn has_partial_command(&self) -> bool {
        self.framer.held() > 0
    }

    fn held_bytes(&self) -> usize {
        self.framer.held()
    }

    async fn answer(&mut self, command: &[u8], connection: &mut Connection) -> Result<Next<Reply>, Failure> {
        let reply = match Command::parse(command).map_err(syntax_error)? {
            Command::Authenticate { mechanism, initial } => {
                return authenticate(&mechanism, initial.as_deref(), connection);
            }
            Command::Capability => {
                self.write_capabilities(connection);
                Reply::ok("Capability completed")
            }
            Command::CheckScript(script) => self.check_script(&script).await?,
            Command::DeleteScript(name) => {
                connection.deliver().await?;
                self.delete_script(&name).await?
            }
            Command::GetScript(name) => self.get_script(&name, connection).await?,
            Command::HaveSpace { name, size } => self.have_space(&name, size).await?,
            Command::ListScripts => self.list_scripts(connection).await?,
            Command::Logout => return Ok(Next::Quit),
            Command::Noop(None) => Reply::ok("NOOP completed"),
            Command::Noop(Some(tag)) => Reply::ok("NOOP completed").with(Code::Tag(tag.into_owned())),
            Command::PutScript { name, script } => self.put_script(&name, &script).await?,
            Command::RenameScript { from, to } => self.rename_script(&from, &to).await?,
            Command::SetActive(name) => self.set_active(&name).await?,
            Command::StartTls => return Ok(Next::Tls),
            Command::Unauthenticate if !self.shared.options.unauthenticate => {
                return Err(line_protocol::SyntaxError::Keyword.into());
            }
            Command::Unauthenticate => match self.open {
                Some(_) => return Ok(Next::Logout),
                None => Reply::no("Not logged in"),
            },
        };
        Ok(Next::Answer(reply))
    }

    fn write_challenge(challenge: &str, out: &mut Vec<u8>) {
        write_string(challenge.as_bytes(), out);
        out.extend_from_slice(b"\r\n");
    }

    fn challenge_response(line: &[u8]) -> Result<Cow<'_, [u8]>, Reply> {
        wire::sasl_response(line).map_err(|_| Reply::no("A string was expected"))
    }

    async fn log_in(&mut self, login: &Login, session: Arc<StorageSession>) -> Result<(), StoreError> {
        self.open = Some(Authenticated {
            scripts: AccountScripts {
                storage: Arc::clone(&self.shared.scripts),
                environment: Arc::clone(&self.shared.environment),
                session,
            },
            owner: login.address.as_str().to_owned(),
        });
        Ok(())
    }

    fn log_out(&mut self, _: bool) -> BoxFuture<'static, Result<(), StoreError>> {
        self.open = None;
        future::ready(Ok(())).boxed()
    }
}

impl ManageSieve {
    /// Writes the capabilities (RFC 5804 §1.7). The Sieve extensions are also advertised before login, because some
    /// clients ask only then.
    fn write_capabilities(&self, connection: &mut Connection) {
        let options = &self.shared.options;
        let extensions = options.scripts.extensions;
        let may_pass_through = connection.may_pass_through();
        let names: Vec<&str> = extensions
            .iter()
            .map(Extension::name)
            .filter(|name| !may_pass_through || BASELINE_EXTENSIONS.contains(name))
            .collect();
        let mut capabilities = vec![
            ("IMPLEMENTATION", Some("Facteur".to_owned())),
            ("VERSION", Some("1.0".to_owned())),
            ("SASL", Some(connection.mechanisms().join(" "))),
            ("SIEVE", Some(names.join(" "))),
            ("MAXREDIRECTS", Some(options.redirects_max.to_string())),
        ];
        if options.unauthenticate && !may_pass_through {
            capabilities.push(("UNAUTHENTICATE", None));
        }
        if extensions.has(Extension::Enotify) && !may_pass_through {
            capabilities.push(("NOTIFY", Some("mailto".to_owned())));
        }
        // RFC 6134 §2.8: the URI schemes of list names.
        if extensions.has(Extension::Extlists) && !may_pass_through {
            capabilities.push(("EXTLISTS", Some("urn tag".to_owned())));
        }
        match &self.open {
            Some(open) => capabilities.push(("OWNER", Some(open.owner.clone()))),
            None if connection.offers_tls() => capabilities.push(("STARTTLS", None)),
            None => {}
        }
        let out = connection.output();
        for (name, value) in capabilities {
            write_string(name.as_bytes(), out);
            if let Some(value) = value {
                out.push(b' ');
                write_string(value.as_bytes(), out);
            }
            out.extend_from_slice(b"\r\n");
        }
    }
}

/// RFC 5804 §2.1. The capabilities are not sent again after login, since no SASL security layer is negotiated.
fn authenticate(
    mechanism: &[u8],
    initial: Option<&[u8]>,
    connection: &Connection,
) -> Result<Next<Reply>, Failure> {
    let mechanism = connection.mechanism(mechanism)?;
    if initial.is_some() && !mechanism.opening_challenge().is_empty() {
        return Err(Reply::no("This mechanism does not allow an initial response").into());
    }
    let initial = initial.map(|message| Secret::new(message.to_vec()));
    Ok(Next::Login { mechanism, initial })
}

/// The parser has its own error type, so that it can be fuzzed in isolation.
fn syntax_error(syntax_error: wire::SyntaxError) -> line_protocol::SyntaxError {
    match syntax_error {
        wire::SyntaxError::Keyword => line_protocol::SyntaxError::Keyword,
        wire::SyntaxError::Arguments => line_protocol::SyntaxError::Arguments,
    }
}

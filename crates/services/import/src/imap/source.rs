//! A remote IMAP account as the source of an import.

use std::sync::Arc;

use async_trait::async_trait;
use mailstore::mailbox::SpecialUse;
use mailstore::name::MailboxName;

use crate::error::ImportError;
use crate::imap::command::Command;
use crate::imap::connection::Connection;
use crate::imap::listing::{Listed, Namespaces, Tree};
use crate::imap::login::Login;
use crate::imap::pool::Pool;
use crate::imap::reader::MailboxReader;
use crate::imap::{annotations, rights};
use crate::names::{guess_uses, renamed_reason};
use crate::pop3::PopServer;
use crate::report::Finding;
use crate::server::Server;
use crate::source::{AccountInventory, FoundMailbox, Reader, Source};
use crate::uidl::UidlForm;
use crate::user_map::UserMap;

/// Prefixes of Gmail's system mailboxes.
const GMAIL: [&str; 2] = ["[Gmail]/", "[Google Mail]/"];

/// A remote IMAP account being imported.
#[derive(Debug)]
pub struct ImapSource {
    pool: Arc<Pool>,
    options: ImapOptions,
}

/// Options for importing an account's ACLs and UIDLs.
#[derive(Clone, Debug, Default)]
pub struct ImapOptions {
    /// The remote user name.
    pub user: String,
    /// Maps the grantees in the user's ACLs to local addresses.
    pub user_map: Arc<UserMap>,
    /// How the messages' POP3 UIDLs are determined.
    pub uidls: Uidls,
}

/// How the POP3 UIDLs of the messages in INBOX are determined.
#[derive(Clone, Debug, Default)]
pub enum Uidls {
    /// UIDLs are not preserved.
    #[default]
    Discarded,
    /// Derived from the UIDs.
    Form(UidlForm),
    /// Derived from Gmail's message IDs.
    Gmail,
    /// Fetched from the POP3 server.
    Listed(Box<PopServer>),
}

impl ImapSource {
    /// Creates a source for the account that `login` authenticates to.
    #[must_use]
    pub fn new(server: Server, login: Login, options: ImapOptions) -> Self {
        Self { pool: Arc::new(Pool::new(server, login)), options }
    }
}

#[async_trait]
impl Source for ImapSource {
    async fn inventory(&self) -> Result<AccountInventory, ImportError> {
        let mut connection = self.pool.take().await?;
        let tree = tree(&mut connection).await?;
        if tree.mailboxes.is_empty() {
            return Err(ImportError::NothingListed);
        }
        let mut inventory = AccountInventory {
            mailboxes: tree.mailboxes,
            naming: tree.naming,
            ..AccountInventory::default()
        };
        inventory.extras.subscriptions = tree.subscriptions;
        let nameless = tree.invalid_names.iter().map(|name| String::from_utf8_lossy(name));
        inventory.findings = nameless.map(|name| Finding::failed(name, &ImportError::InvalidName)).collect();
        inventory
            .findings
            .extend(tree.renamed.iter().map(|(old, new)| Finding::changed(old, renamed_reason(new))));
        if connection.offers("X-GM-EXT-1") {
            without_views(&mut inventory.mailboxes, &mut inventory.findings);
        }
        let uses = inventory.mailboxes.iter_mut();
        guess_uses(uses.map(|found| (&found.name, &mut found.special_use)));
        if connection.offers("ACL") {
            rights::fetch_acls(
                &mut connection,
                &mut inventory,
                &self.options.user_map,
                self.options.user.as_str(),
            )
            .await?;
        }
        if connection.offers("METADATA") {
            annotations::fetch_annotations(&mut connection, &mut inventory).await?;
        }
        self.pool.keep(connection);
        Ok(inventory)
    }

    async fn open(&self, mailbox: &FoundMailbox) -> Result<Box<dyn Reader>, ImportError> {
        let uidls = if mailbox.name.is_inbox() { &self.options.uidls } else { &Uidls::Discarded };
        let reader = MailboxReader::open(Arc::clone(&self.pool), mailbox, uidls).await?;
        Ok(Box::new(reader))
    }
}

/// Lists the mailboxes and subscriptions.
async fn tree(connection: &mut Connection) -> Result<Tree, ImportError> {
    let has_special_use = connection.offers("SPECIAL-USE") && connection.offers("LIST-EXTENDED");
    let words = if has_special_use { "\"\" \"*\" RETURN (SPECIAL-USE)" } else { "\"\" \"*\"" };
    let response = connection.run(Command::new("LIST").words(words)).await?;
    let listed: Vec<Listed> = response.named("LIST").filter_map(Listed::of).collect();
    let response = connection.run(Command::new("LSUB").words("\"\" \"*\"")).await?;
    let subscribed: Vec<Listed> = response.named("LSUB").filter_map(Listed::of).collect();
    let namespaces = if connection.offers("NAMESPACE") {
        let response = connection.run(Command::new("NAMESPACE")).await?;
        response.named("NAMESPACE").next().map(Namespaces::of).unwrap_or_default()
    } else {
        Namespaces::guessed(&listed)
    };
    let namespaces = if connection.offers("X-GM-EXT-1") { namespaces.with(&GMAIL) } else { namespaces };
    Ok(Tree::of(&namespaces, listed, &subscribed))
}

/// Removes Gmail's views, which show messages of other mailboxes. "All Mail" stays for archived messages, which are in
/// no other mailbox.
fn without_views(mailboxes: &mut Vec<FoundMailbox>, findings: &mut Vec<Finding>) {
    let is_view = |found: &FoundMailbox| {
        found.special_use.contains(SpecialUse::FLAGGED) || found.special_use.contains(SpecialUse::IMPORTANT)
    };
    let views = mailboxes.extract_if(.., |found| is_view(found));
    findings.extend(
        views.map(|view| {
            Finding::notice(view.name, "a Gmail view; its messages come with their own mailboxes")
        }),
    );
    let archive = MailboxName::parse("Archive").ok();
    let archive = archive.filter(|name| mailboxes.iter().all(|found| found.name != *name));
    for found in mailboxes.iter_mut().filter(|found| found.special_use.contains(SpecialUse::ALL)) {
        found.special_use = SpecialUse::ARCHIVE;
        found.name = archive.clone().unwrap_or_else(|| found.name.clone());
    }
}

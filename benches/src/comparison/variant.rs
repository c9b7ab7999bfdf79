//! The server configurations in a comparison.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::dovecot::{Dovecot, DovecotOptions};
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::server::{Access, PASSWORD, lift_limits};
use cluster_tests::{Imap, Server, ServerOptions, mail, managesieve, wait};
use serde_json::Value;

use super::replicated::ReplicatedDovecot;

/// Number of accounts that connections are spread over.
pub const ACCOUNTS: usize = 32;

/// [`PASSWORD`] as Facteur hashes it in tests: argon2id with 64 KiB and one pass, so that the protocol is measured and
/// not the hash.
pub const PASSWORD_HASH: &str = "{ARGON2ID}$argon2id$v=19$m=64,t=1,p=1$Y29tcGFyaXNvbi1zYWx0IQ$6lNsG5BNcIR/1zoEuBsiW4JCI7NXZc7O0liSEUbdTfo";

/// The high-performance mode that Dovecot's documentation recommends: pre-forked login processes that serve many
/// connections each, and session processes that are reused. The other settings raise process and client limits.
const HIGH_PERFORMANCE: &str = "
ssl = yes
disable_plaintext_auth = no
mail_max_userip_connections = 0
default_client_limit = 8000
default_process_limit = 5000
service imap-login {
  service_count = 0
  process_min_avail = PROCESSORS
}
service imap {
  service_count = 1000
  process_limit = 5000
}
protocols = imap lmtp pop3
service pop3-login {
  service_count = 0
  process_min_avail = PROCESSORS
  inet_listener pop3 {
    port = POP3_PORT
  }
  inet_listener pop3s {
    port = 0
  }
}
service pop3 {
  service_count = 1000
}
";

/// Sessions in IDLE are handed to one hibernation process. Their own process then exits, which it would not do if it
/// were reused.
const HIBERNATING: &str = "
imap_hibernate_timeout = 1s
service imap {
  service_count = 1
  extra_groups = $default_internal_group
  unix_listener imap-master {
    user = $default_internal_user
  }
}
service imap-hibernate {
  unix_listener imap-hibernate {
    mode = 0660
    group = $default_internal_group
  }
}
";

/// Compression at the level that Facteur uses.
const ZSTD: &str = "
mail_fsync = always
mail_plugins = zlib
plugin {
  zlib_save = zstd
  zlib_save_level = 1
}
";
/// A full-text index with Debian's `dovecot-fts-xapian`, configured as in its README.
const XAPIAN: &str = "
mail_fsync = always
mail_plugins = fts fts_xapian
plugin {
  fts = xapian
  fts_xapian = partial=3 full=20
  fts_autoindex = yes
  fts_enforced = yes
}
service indexer-worker {
  vsz_limit = 2G
}
";

/// The script that the messages of `lmtp-filed` are generated for.
const FILING: &str = include_str!("../../filing.sieve");

/// Timeout for Facteur to index the searched messages.
const INDEX_TIMEOUT: Duration = Duration::from_secs(1800);

/// Polling interval of the index status; long enough to index more than one batch, if any is pending.
const INDEX_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A server configuration.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum ServerVariant {
    /// Dovecot that fsyncs every write before responding, as Facteur does.
    DovecotAlways,
    /// Dovecot with its default, which fsyncs only where it considers that necessary.
    DovecotOptimized,
    /// Dovecot that fsyncs every write and compresses mail, as Facteur does.
    DovecotZstd,
    /// Dovecot's proxy before two backends that fsync every write, and copy it to each other after responding.
    DovecotReplicated,
    /// Dovecot with imap-hibernate.
    DovecotHibernating,
    /// Dovecot with a full-text index.
    DovecotXapian,
    /// Dovecot whose accounts have a Sieve script.
    DovecotFiling,
    /// One process.
    Facteur,
    /// One process that hashes the password at each login, as Dovecot does.
    FacteurWithoutLoginCache,
    /// One process without a full-text index, which reads all messages for a text search.
    FacteurWithoutTextIndex,
    /// One process whose accounts have a Sieve script.
    FacteurFiling,
    /// Three storage nodes behind two proxies.
    Cluster,
    /// Another build of Facteur, configured like the given variant.
    Baseline(&'static Self),
}

impl ServerVariant {
    /// Returns its name in tables.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::DovecotAlways => "Dovecot, always",
            Self::DovecotOptimized => "Dovecot, optimized",
            Self::DovecotZstd => "Dovecot, zstd",
            Self::DovecotReplicated => "Dovecot, replicated",
            Self::DovecotHibernating => "Dovecot, hibernating",
            Self::DovecotXapian => "Dovecot, Xapian",
            Self::DovecotFiling => "Dovecot, Pigeonhole",
            Self::Facteur => "Facteur",
            Self::FacteurWithoutLoginCache => "Facteur, no login cache",
            Self::FacteurWithoutTextIndex => "Facteur, no text index",
            Self::FacteurFiling => "Facteur, scripts",
            Self::Cluster => "Facteur, cluster",
            Self::Baseline(Self::Cluster) => "baseline, cluster",
            Self::Baseline(_) => "baseline",
        }
    }

    /// Returns the same configuration of the baseline build.
    #[must_use]
    pub fn baseline(self) -> Self {
        Self::Baseline(match self {
            Self::FacteurWithoutLoginCache => &Self::FacteurWithoutLoginCache,
            Self::FacteurFiling => &Self::FacteurFiling,
            Self::Cluster => &Self::Cluster,
            _ => &Self::Facteur,
        })
    }

    /// Starts it and creates its accounts. `baseline` is the binary of [`Self::Baseline`].
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start(self, baseline: Option<&Path>) -> Box<dyn Contender> {
        self.start_with(ServerOptions::default(), baseline)
    }

    fn start_with(self, options: ServerOptions, baseline: Option<&Path>) -> Box<dyn Contender> {
        match self {
            Self::DovecotAlways => dovecot("mail_fsync = always\n", None),
            Self::DovecotOptimized => dovecot("mail_fsync = optimized\n", None),
            Self::DovecotZstd => dovecot(ZSTD, None),
            Self::DovecotReplicated => Box::new(ReplicatedDovecot::start()),
            Self::DovecotHibernating => dovecot(HIBERNATING, None),
            Self::DovecotXapian => dovecot(XAPIAN, None),
            Self::DovecotFiling => dovecot("mail_fsync = always\n", Some(FILING)),
            Self::Facteur => facteur(options),
            Self::FacteurWithoutLoginCache => facteur(options.set("auth", "login_cache", "false")),
            Self::FacteurWithoutTextIndex => facteur(options.set("storage", "full_text_index", "false")),
            Self::FacteurFiling => facteur_filing(options),
            Self::Cluster => cluster(None),
            Self::Baseline(Self::Cluster) => cluster(baseline),
            Self::Baseline(variant) => {
                let binary = baseline.expect("invariant: only used with a baseline binary");
                variant.start_with(options.program(binary), None)
            }
        }
    }
}

/// A server under comparison.
pub trait Contender: std::fmt::Debug {
    /// Returns its addresses; there may be several entry points.
    fn accesses(&self) -> Vec<Access>;

    /// Returns the processes whose memory and CPU time are counted, along with their children.
    fn pids(&self) -> Vec<u32>;

    /// Shuts it down gracefully and restarts it, so that its caches are cold.
    ///
    /// # Panics
    /// If it does not come up.
    fn restart(&mut self);

    /// Waits until the full-text index covers a previously searched mailbox of this many messages.
    ///
    /// # Panics
    /// If indexing does not finish.
    fn wait_for_text_index(&self, messages: usize);

    /// Adds mailboxes until an account has `count`, for servers where doing so over IMAP is too slow.
    ///
    /// # Panics
    /// If they cannot be created.
    fn add_mailboxes(&self, _account: &str, _count: usize) {}

    /// Returns its POP3 ports, which need no TLS.
    fn pop3_ports(&self) -> Vec<u16> {
        Vec::new()
    }

    /// Returns whether it keeps several copies, so that a write still costs CPU time after its response.
    fn replicates(&self) -> bool {
        false
    }

    /// Checks that replication has nothing left to copy.
    ///
    /// # Errors
    /// Says how the copies differ.
    fn check_copies(&self) -> Result<(), String> {
        Ok(())
    }
}

/// A server that also listens for POP3.
#[derive(Debug)]
struct WithPop3<C>(C, Vec<SocketAddr>);

impl<C: Contender> Contender for WithPop3<C> {
    fn accesses(&self) -> Vec<Access> {
        self.0.accesses()
    }

    fn pids(&self) -> Vec<u32> {
        self.0.pids()
    }

    fn restart(&mut self) {
        self.0.restart();
    }

    fn wait_for_text_index(&self, messages: usize) {
        self.0.wait_for_text_index(messages);
    }

    fn add_mailboxes(&self, account: &str, count: usize) {
        self.0.add_mailboxes(account, count);
    }

    fn pop3_ports(&self) -> Vec<u16> {
        self.1.iter().map(SocketAddr::port).collect()
    }

    fn replicates(&self) -> bool {
        self.0.replicates()
    }
}

impl Contender for Dovecot {
    fn accesses(&self) -> Vec<Access> {
        vec![self.access().clone()]
    }

    fn pids(&self) -> Vec<u32> {
        vec![self.pid()]
    }

    fn restart(&mut self) {
        Self::restart(self);
    }

    /// The search itself waited for the index.
    fn wait_for_text_index(&self, _: usize) {}

    /// Creates the first mailbox over IMAP and copies it on disk.
    fn add_mailboxes(&self, account: &str, count: usize) {
        let mut client = Imap::login_as(self.access(), account);
        let there = client.ok("LIST \"\" \"*\"").lines().len();
        let names: Vec<String> = (0..count.saturating_sub(there)).map(listed).collect();
        let [first, copies @ ..] = names.as_slice() else {
            return;
        };
        client.ok(format!("CREATE {first}"));
        client.ok(format!("SUBSCRIBE {first}"));
        client.append_all(first, &[mail::message("Listed", "in a line")]);
        client.ok("LOGOUT");
        self.copy_mailbox(account, first, copies);
        // Let Dovecot index the copies, as if it had created them.
        Imap::login_as(self.access(), account).ok("LIST \"\" \"*\" RETURN (STATUS (MESSAGES UNSEEN))");
    }
}

impl Contender for Server {
    fn accesses(&self) -> Vec<Access> {
        vec![self.access().clone()]
    }

    fn pids(&self) -> Vec<u32> {
        vec![self.pid()]
    }

    fn restart(&mut self) {
        self.stop();
        Self::restart(self);
    }

    fn wait_for_text_index(&self, messages: usize) {
        let mut before = None;
        let whole = wait::within(INDEX_TIMEOUT, || {
            let known = indexed(self, messages);
            if known.is_some() && known == before {
                return known;
            }
            before = known;
            // A batch being indexed counts as neither indexed nor waiting, so one poll is not enough.
            wait::pass(INDEX_POLL_INTERVAL);
            None
        });
        assert!(whole.is_some(), "timed out after {INDEX_TIMEOUT:?} waiting for the full-text index");
    }
}

impl Contender for Cluster {
    fn accesses(&self) -> Vec<Access> {
        self.proxies.iter().map(|proxy| proxy.access().clone()).collect()
    }

    fn pids(&self) -> Vec<u32> {
        self.nodes.iter().chain(&self.proxies).map(Server::pid).collect()
    }

    fn restart(&mut self) {
        for server in self.proxies.iter_mut().chain(&mut self.nodes) {
            server.stop();
        }
        self.revive_nodes();
        self.proxies.iter_mut().for_each(Server::restart);
        self.settle();
    }

    fn wait_for_text_index(&self, messages: usize) {
        let node = self.nodes.first().expect("invariant: planned");
        node.wait_for_text_index(messages);
    }

    fn replicates(&self) -> bool {
        true
    }
}

/// Returns the message count of the largest full-text index, once it reaches `messages` and none are waiting. A server
/// without an index is ready immediately.
fn indexed(server: &Server, messages: usize) -> Option<u64> {
    let shown = server.administer(&["group", "show-text-index", "-o", "json"], "");
    let shown: Value = serde_json::from_str(&shown.text()).ok()?;
    let indexes = shown.as_array()?;
    if indexes.iter().all(|index| index.get("state").is_some_and(|state| state == "off")) {
        return Some(0);
    }
    let number = |name: &str| {
        let numbers = indexes.iter().filter_map(move |index| index.get(name).and_then(Value::as_u64));
        numbers.max().unwrap_or_default()
    };
    let known = number("messages");
    (number("waiting") == 0 && known >= messages as u64).then_some(known)
}

/// Returns the login name of an account.
#[must_use]
pub fn account(number: usize) -> String {
    format!("load{number}@example.org")
}

/// Returns the name that the load generator gives a mailbox in its LIST benchmarks.
fn listed(number: usize) -> String {
    let branch = format!("load-list-{:03}", number / 100);
    match number % 100 {
        0 => branch,
        leaf => format!("{branch}/{leaf:02}"),
    }
}

fn dovecot(settings: &str, script: Option<&'static str>) -> Box<dyn Contender> {
    let pop3 = free_address();
    let options = DovecotOptions { script, ..dovecot_options(pop3, settings) };
    Box::new(WithPop3(Dovecot::start(&options), vec![pop3]))
}

/// Returns what every Dovecot of a comparison has, followed by these settings.
#[must_use]
pub fn dovecot_options(pop3: SocketAddr, settings: &str) -> DovecotOptions {
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    let common = HIGH_PERFORMANCE.replace("PROCESSORS", &processors.to_string());
    DovecotOptions {
        accounts: (0..ACCOUNTS).map(account).collect(),
        password: PASSWORD_HASH.to_owned(),
        settings: common.replace("POP3_PORT", &pop3.port().to_string()) + settings,
        ..DovecotOptions::default()
    }
}

fn facteur(options: ServerOptions) -> Box<dyn Contender> {
    let pop3 = free_address();
    let server = Server::start_with(lift_limits(options).set("listen", "pop3", &format!("[\"{pop3}\"]")));
    add_accounts(&server);
    Box::new(WithPop3(server, vec![pop3]))
}

fn facteur_filing(options: ServerOptions) -> Box<dyn Contender> {
    let address = free_address();
    let listener = format!("[\"{address}\"]");
    let server = facteur(options.set("listen", "managesieve", &listener));
    for number in 0..ACCOUNTS {
        managesieve::activate(address, &account(number), FILING).expect("a script for each account");
    }
    server
}

fn cluster(binary: Option<&Path>) -> Box<dyn Contender> {
    let plan = Plan { proxies: 2, ..Plan::default() };
    let pop3 = vec![free_address(), free_address()];
    let cluster = Cluster::build(plan, |party, options| {
        let options = match party {
            Party::Proxy(index) => options.set("listen", "pop3", &format!("[\"{}\"]", pop3[index])),
            Party::Node(_) | Party::Clients => options,
        };
        binary.into_iter().fold(lift_limits(options), ServerOptions::program)
    });
    add_accounts(cluster.nodes.first().expect("invariant: planned"));
    Box::new(WithPop3(cluster, pop3))
}

fn add_accounts(server: &Server) {
    for number in 0..ACCOUNTS {
        server.add_account(&account(number), PASSWORD, &[]);
    }
}

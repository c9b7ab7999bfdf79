//! An identity source in Dovecot's passwd-file format: `user:password:uid:gid:gecos:home:shell:fields`.

use std::collections::hash_map::Entry as Slot;
use std::collections::{BTreeMap, HashMap};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use bulkhead::Bulkhead;
use futures::future::BoxFuture;
use mailstore::address::Address;
use mailstore::source_key::SourceId;
use sasl::{IdSearch, IdentityQuery, Secret};
use tokio::sync::Mutex;

use crate::entry::{Entry, StoredPassword};
use crate::error::IdentityError;
use crate::source::{IdAnswer, Source};

/// The kind of the file's stable IDs.
const ID_KIND: &str = "passwd-file";
/// Maximum size of the file. It fits more than a million users.
const FILE_BYTES_MAX: u64 = 256 << 20;

/// A passwd-file, which is reloaded when it changes.
pub(crate) struct PasswdFile {
    path: PathBuf,
    /// The domain of users without one.
    default_domain: Option<Arc<str>>,
    read: Mutex<Option<(Stamp, Arc<Content>)>>,
    /// The digest of what was read last.
    digest: parking_lot::Mutex<Option<[u8; 32]>>,
    /// One thread. A timeout releases the lock, but not a call that hangs.
    bulkhead: Bulkhead,
}

type Users = HashMap<Address, Entry>;

/// One version of the file.
struct Content {
    users: Users,
    /// The sorted names of the lines whose field `user` has another address, by that address.
    login_names: HashMap<Address, Vec<Address>>,
    /// The name of one line for each user who lists an alias, by that alias and the user's address.
    aliases: HashMap<Address, BTreeMap<Address, Address>>,
}

impl Content {
    fn new(users: Users) -> Self {
        let mut login_names: HashMap<_, Vec<_>> = HashMap::new();
        for (name, entry) in users.iter().filter(|(name, entry)| entry.address != name.as_str()) {
            if let Some(address) = entry.address_under(name).filter(|address| address != name) {
                login_names.entry(address).or_default().push(name.clone());
            }
        }
        for names in login_names.values_mut() {
            names.sort();
        }
        let mut aliases: HashMap<_, BTreeMap<_, _>> = HashMap::new();
        for (name, entry) in users.iter().filter(|(_, entry)| !entry.aliases.is_empty()) {
            // An address without a domain would inherit that of the alias.
            let Some(address) = entry.address_under(name).filter(|address| address.domain().is_some()) else {
                continue;
            };
            for alias in entry.aliases.iter().filter_map(|alias| Address::unquoted(alias)) {
                let line =
                    aliases.entry(alias).or_default().entry(address.clone()).or_insert_with(|| name.clone());
                if *name < *line {
                    line.clone_from(name);
                }
            }
        }
        Self { users, login_names, aliases }
    }

    /// Returns the line with a name. Mail also finds the users who list the name as an alias, unless it is somebody's main address.
    fn find(&self, query: &IdentityQuery) -> Result<Option<Entry>, IdentityError> {
        let line = self.users.get(&query.name);
        if line.is_some() || !query.is_for_mail() || self.login_names.contains_key(&query.name) {
            return Ok(line.cloned());
        }
        let names = self.aliases.get(&query.name).into_iter().flat_map(BTreeMap::values);
        Entry::of_all(names.filter_map(|name| self.qualified(name, &query.name)).collect(), false, query)
    }

    /// Returns a line as the answer for another name, whose domain its address must not inherit.
    fn qualified(&self, name: &Address, asked: &Address) -> Option<Entry> {
        let mut entry = self.users.get(name)?.clone();
        if name.domain() != asked.domain() {
            entry.address = entry.address_under(name)?.to_string();
        }
        Some(entry)
    }

    fn find_by_id(&self, id: &SourceId, former: &Address) -> IdSearch<Arc<Entry>> {
        let lines = self.users.iter().filter(|(_, entry)| entry.id.as_ref() == Some(id));
        let first = lines.map(|(name, _)| name).min_by_key(|name| (name.domain() != former.domain(), *name));
        match first.and_then(|name| self.qualified(name, former)) {
            Some(entry) => IdSearch::Found(Arc::new(entry)),
            None => IdSearch::Absent,
        }
    }
}

/// Detects file changes: inode, size and modification time.
type Stamp = (u64, u64, i64, i64);

fn stamp(metadata: &Metadata) -> Stamp {
    let seconds = metadata.mtime();
    let nanoseconds = metadata.mtime_nsec();
    (metadata.ino(), metadata.size(), seconds, nanoseconds)
}

impl PasswdFile {
    pub(crate) fn new(path: PathBuf, default_domain: Option<Arc<str>>) -> Self {
        Self {
            path,
            default_domain,
            read: Mutex::new(None),
            digest: parking_lot::Mutex::new(None),
            bulkhead: Bulkhead::new(1),
        }
    }

    async fn access<T: Send + 'static>(&self, call: fn(&Path) -> std::io::Result<T>) -> std::io::Result<T> {
        let path = self.path.clone();
        self.bulkhead.run_blocking(move || call(&path)).await?
    }

    async fn content(&self) -> Result<Arc<Content>, IdentityError> {
        let failed = |source| IdentityError::File { path: self.path.clone(), source };
        // Held while reading, so that concurrent logins read the file only once.
        let mut read = self.read.lock().await;
        loop {
            let now = stamp(&self.access(|path| path.metadata()).await.map_err(failed)?);
            match &*read {
                Some((before, known)) if *before == now => return Ok(Arc::clone(known)),
                // A writer may not have finished, so the loop checks the file again.
                Some(_) | None => {
                    let content =
                        self.access(|path| bounded_file::read(path, FILE_BYTES_MAX)).await.map_err(failed)?;
                    if content.is_empty() && read.as_ref().is_some_and(|(_, known)| !known.users.is_empty()) {
                        let cause = "the file has been truncated; to remove all users, leave a comment in it";
                        return Err(failed(std::io::Error::other(cause)));
                    }
                    if content.contains(&0) {
                        // No user would be found, and all mail would bounce.
                        return Err(failed(std::io::Error::other(
                            "the file has NUL bytes, as UTF-16 does; save it as UTF-8",
                        )));
                    }
                    let (users, skipped) =
                        parse(&String::from_utf8_lossy(&content), self.default_domain.as_deref());
                    let path = self.path.display();
                    for (line, reason) in skipped {
                        tracing::warn!(%path, line, flaw = reason, "skipping invalid line in passwd-file");
                    }
                    *self.digest.lock() = Some(*blake3::hash(&content).as_bytes());
                    *read = Some((now, Arc::new(Content::new(users))));
                }
            }
        }
    }
}

#[async_trait]
impl Source for PasswdFile {
    async fn find(&self, query: &IdentityQuery) -> Result<Option<Entry>, IdentityError> {
        self.content().await?.find(query)
    }

    fn find_by_id<'a>(
        &'a self,
        id: &'a SourceId,
        former: &'a Address,
    ) -> Option<BoxFuture<'a, Result<IdAnswer, IdentityError>>> {
        if id.kind != ID_KIND {
            return None;
        }
        Some(Box::pin(async move { Ok(self.content().await?.find_by_id(id, former).into()) }))
    }

    fn digest(&self) -> Option<[u8; 32]> {
        *self.digest.lock()
    }

    async fn reload(&self) {
        // The next lookup reports a failure.
        drop(self.content().await);
    }

    fn login_names<'a>(
        &'a self,
        address: &'a Address,
    ) -> Option<BoxFuture<'a, Result<Vec<Address>, IdentityError>>> {
        Some(Box::pin(async move {
            let content = self.content().await?;
            Ok(content.login_names.get(address).cloned().unwrap_or_default())
        }))
    }
}

/// Returns the users in a file, and the skipped lines' numbers with the reason.
fn parse(text: &str, default_domain: Option<&str>) -> (Users, Vec<(usize, &'static str)>) {
    let mut users = Users::new();
    let mut skipped = Vec::new();
    // Some editors write a byte order mark.
    let text = text.trim_prefix('\u{feff}');
    let text = text.replace("\r\n", "\n");
    for (index, line) in text.split(['\n', '\r']).enumerate() {
        if line.trim().is_empty() || line.starts_with(['#', ':']) {
            continue;
        }
        let mut fields = line.splitn(8, ':');
        let user = fields.next().unwrap_or_default();
        let name = match default_domain {
            Some(domain) if !user.contains('@') => Address::prepared(&format!("{}@{domain}", user.trim())),
            Some(_) | None => Address::prepared(user),
        };
        let Some(name) = name else {
            skipped.push((index + 1, "invalid user name"));
            continue;
        };
        let password = fields.next().unwrap_or_default();
        // uid, gid, gecos, home and shell are not used.
        let entry = entry(&name, password, fields.nth(5).unwrap_or_default());
        match users.entry(name) {
            Slot::Vacant(slot) => {
                slot.insert(entry);
            }
            Slot::Occupied(_) => skipped.push((index + 1, "duplicate user")),
        }
    }
    (users, skipped)
}

/// Builds a user's entry, applying the extra fields.
fn entry(name: &Address, password: &str, fields: &str) -> Entry {
    let mut entry = Entry::new(name.as_str().to_owned(), stored(password.trim()), Vec::new());
    for field in fields.split_ascii_whitespace() {
        let (key, value) = field.split_once('=').unwrap_or((field, ""));
        entry = entry.with_field(ID_KIND, &key.to_ascii_lowercase(), value);
    }
    entry
}

/// Parses a password field. The PAM module for these files appends the scheme as a number.
fn stored(password: &str) -> StoredPassword {
    let schemes = [("[13]", "CRYPT"), ("[34]", "PLAIN-MD5"), ("[56]", "DIGEST-MD5")];
    let numbered = schemes.iter().find_map(|(suffix, scheme)| Some((password.strip_suffix(suffix)?, scheme)));
    let hash = match numbered {
        Some((hash, _)) if sasl::has_scheme_prefix(hash) => hash.to_owned(),
        Some((hash, scheme)) => format!("{{{scheme}}}{hash}"),
        None => password.to_owned(),
    };
    if hash.is_empty() { StoredPassword::None } else { StoredPassword::Hash(Secret::new(hash)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{HASH, imap};

    fn hash_of(entry: &Entry) -> Option<&str> {
        match &entry.password {
            StoredPassword::Hash(hash) => Some(hash.expose()),
            StoredPassword::None | StoredPassword::BindDn(_) => None,
        }
    }

    #[test]
    fn lines_are_listed_by_the_address_in_their_field() {
        let text = "web2@example.org:x::::::user=anna\nweb1:x::::::user=Anna@example.org\n\
                    anna@example.org:x::::::user=anna\nben@example.org:x";
        let content = Content::new(parse(text, None).0);
        let names = vec![imap("web1").name, imap("web2@example.org").name];
        assert_eq!(content.login_names, HashMap::from([(imap("anna@example.org").name, names)]));
    }

    /// Uses a byte order mark and CRLF line endings, as Windows editors do.
    #[test]
    fn parses_dovecot_format() {
        let text = format!(
            "\u{feff}Ann@example.org:{HASH}:5000:5000::/srv/ann::userdb_quota_rule=*:storage=10M user=a@example.org\r\n\
             # a comment\r\n\r\n:nobody\r\n\
             bob:0123[34]\r\n\
             eve@example.com:{{PLAIN}}a b::::::nologin\r\n\
             bob@example.org:again\r\n\
             two words:x\r\n\
             dan@example.org"
        );
        let (users, skipped) = parse(&text, Some("example.org"));
        let user = |name: &str| users.get(&imap(name).name).expect(name);
        let ann = user("ann@example.org");
        assert_eq!((ann.address.as_str(), ann.quota_bytes), ("a@example.org", Some(10 << 20)));
        assert_eq!(hash_of(ann), Some(HASH));
        assert_eq!(hash_of(user("bob@example.org")), Some("{PLAIN-MD5}0123"));
        assert!(user("eve@example.com").restrictions.locked_by.is_some());
        assert_eq!(hash_of(user("dan@example.org")), None);
        assert_eq!(users.len(), 4);
        let lines: Vec<usize> = skipped.iter().map(|(line, _)| *line).collect();
        assert_eq!(lines, [7, 8]);
    }

    #[test]
    fn numbered_hash_never_gets_the_default_scheme() {
        for (field, hash) in [("01[13]", "{CRYPT}01"), ("01[56]", "{DIGEST-MD5}01")] {
            assert_eq!(hash_of(&entry(&imap("ann").name, field, "")), Some(hash));
        }
    }

    /// `jdoe` of one domain is not `jdoe` of another.
    #[test]
    fn bare_names_belong_only_to_default_domain() {
        let (users, _) = parse("jdoe:x", Some("example.org"));
        assert!(users.contains_key(&imap("jdoe@example.org").name));
        assert!(!users.contains_key(&imap("jdoe@example.com").name));
        let (users, _) = parse("jdoe:x", None);
        assert!(users.contains_key(&imap("jdoe").name));
    }

    #[tokio::test]
    async fn file_is_reloaded_after_change() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("users");
        let source = PasswdFile::new(path.clone(), None);
        let knows = async |name: &str| source.find(&imap(name)).await.map(|found| found.is_some());
        assert!(knows("ann").await.is_err(), "the file does not exist");
        std::fs::write(&path, "ann:x\n").expect("written");
        assert!(knows("ann").await.expect("read"));
        std::fs::write(&path, "ann:x\nbob:x\n").expect("written");
        assert!(knows("bob").await.expect("read"));
        std::fs::write(&path, "ann:x\rcyril:x\r").expect("written");
        assert!(knows("cyril").await.expect("read"));
        std::fs::write(&path, b"\xff\xfea\0n\0n\0").expect("written");
        assert!(knows("ann").await.is_err(), "UTF-16");
        std::fs::write(&path, "").expect("written");
        assert!(knows("ann").await.is_err(), "an interrupted rewrite");
        std::fs::File::create(&path).and_then(|file| file.set_len(FILE_BYTES_MAX + 1)).expect("written");
        let refused = knows("ann").await.expect_err("too large");
        assert!(log_lines::with_causes(&refused).contains("larger than the limit"), "{refused}");
        std::fs::remove_file(&path).expect("removed");
        assert!(knows("ann").await.is_err(), "a missing file is an error, not an unknown user");
    }

    /// Opening a FIFO without a writer hangs, as a file on a dead share does.
    #[test]
    fn abandoned_lookups_in_a_hung_file_leave_threads_to_others() {
        use rustix::fs::{CWD, Mode, mkfifoat};
        use std::time::Duration;
        use tokio::time::timeout;

        let directory = tempfile::tempdir().expect("a directory");
        let source = PasswdFile::new(directory.path().join("users"), None);
        mkfifoat(CWD, &source.path, Mode::RUSR).expect("a FIFO");
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.max_blocking_threads(2).enable_time().build().expect("a runtime");
        let other = runtime.block_on(async {
            for _ in 0..8 {
                assert!(timeout(Duration::from_millis(10), source.content()).await.is_err());
            }
            timeout(Duration::from_secs(30), tokio::task::spawn_blocking(|| ())).await
        });
        runtime.shutdown_background();
        assert!(other.is_ok());
    }
}

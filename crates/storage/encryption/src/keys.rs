//! A node's data keys, as stored in its data directory.
//!
//! ```text
//! facteur-keys-1 ID            the master key that wraps them
//! NUMBER BASE64                nonce, data key and tag; one line per key
//! CHECKSUM
//! ```
//!
//! There are two identical files. Each is replaced atomically, the copy first, so that a new key is in both before
//! anything is encrypted with it.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use disk::{Disk, DiskPath};
use parking_lot::RwLock;
use zeroize::Zeroizing;

use crate::cipher::{KEY_BYTES, Key, NONCE_BYTES, random};
use crate::{Error, MasterKeyId, MasterKeys, Result, TableCiphers};

/// The files, in the order in which they are replaced.
const FILES: [&str; 2] = ["keys.copy", "keys"];
const MAGIC: &str = "facteur-keys-1";
const CHECKSUM_DIGITS: usize = 16;

/// Identifies a data key. Later keys have higher numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DataKeyNumber(pub u32);

impl fmt::Display for DataKeyNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The data keys of a node. The newest one is used for encryption.
pub struct DataKeys {
    disk: Arc<dyn Disk>,
    ring: RwLock<Ring>,
}

#[derive(Clone)]
struct Ring {
    /// The content of the key files.
    text: String,
    encrypted_by: MasterKeyId,
    keys: BTreeMap<DataKeyNumber, Key>,
}

impl fmt::Debug for DataKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ring = self.ring.read();
        f.debug_set().entries(ring.keys.keys()).finish()
    }
}

impl DataKeys {
    /// Returns whether a disk has data key files, even damaged ones.
    pub fn exist_on(disk: &dyn Disk) -> Result<bool> {
        let names = disk.list(&DiskPath::root())?;
        Ok(names.iter().any(|name| FILES.contains(&name.as_str())))
    }

    /// Returns the number of the newest data key in the text of a `keys` file, which needs no master key. `None` if the
    /// file is damaged.
    #[must_use]
    pub fn newest_in(text: &str) -> Option<DataKeyNumber> {
        KeyFile::parse(text)?.keys.last().map(|(number, _)| *number)
    }

    /// Checks that the master keys decrypt the text of a `keys` file.
    ///
    /// # Errors
    /// [`Error::WrongKeys`] and [`Error::Damaged`].
    pub fn check(text: &str, masters: &MasterKeys) -> Result<()> {
        let stored = KeyFile::parse(text).ok_or(Error::Damaged)?;
        stored.decrypt(masters).map(|_| ())
    }

    /// Reads a disk's data keys without modifying it. Returns `None` if it has none.
    ///
    /// # Errors
    /// [`Error::WrongKeys`], [`Error::Damaged`] and disk errors.
    pub fn read(disk: Arc<dyn Disk>, masters: &MasterKeys) -> Result<Option<Self>> {
        if !Self::exist_on(&*disk)? {
            return Ok(None);
        }
        for name in FILES.iter().rev() {
            if let Some(stored) = read_text(&*disk, name)?.as_deref().and_then(KeyFile::parse) {
                let ring = RwLock::new(stored.decrypt(masters)?);
                return Ok(Some(Self { disk, ring }));
            }
        }
        Err(Error::Damaged)
    }

    /// Reads a disk's data keys, or generates the first one.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    pub fn open(disk: Arc<dyn Disk>, masters: &MasterKeys) -> Result<Self> {
        if let Some(keys) = Self::read(Arc::clone(&disk), masters)? {
            return Ok(keys);
        }
        let keys = BTreeMap::from([(DataKeyNumber(1), Zeroizing::new(random()))]);
        let ring = Ring::encrypt(keys, masters);
        ring.write(&*disk)?;
        Ok(Self { disk, ring: RwLock::new(ring) })
    }

    /// Ensures that the data keys are wrapped with the first master key and that both files are intact. Returns whether
    /// anything was written.
    ///
    /// # Errors
    /// Disk errors, after which the data keys remain readable as before.
    pub fn rewrap(&self, masters: &MasterKeys) -> Result<bool> {
        let mut ring = self.ring.write();
        let mut is_intact = true;
        for name in FILES {
            is_intact &= read_text(&*self.disk, name)?.is_some_and(|text| text == ring.text);
        }
        if is_intact && ring.encrypted_by == masters.first() {
            return Ok(false);
        }
        let next = Ring::encrypt(ring.keys.clone(), masters);
        next.write(&*self.disk)?;
        *ring = next;
        Ok(true)
    }

    /// Generates a new data key, which is used for encryption from now on, and returns its number.
    ///
    /// # Errors
    /// Disk errors, after which the previous key stays in use.
    pub fn add(&self, masters: &MasterKeys) -> Result<DataKeyNumber> {
        let mut ring = self.ring.write();
        let mut keys = ring.keys.clone();
        let number = DataKeyNumber(ring.newest().0.0 + 1);
        keys.insert(number, Zeroizing::new(random()));
        let next = Ring::encrypt(keys, masters);
        next.write(&*self.disk)?;
        *ring = next;
        Ok(number)
    }

    /// Deletes all data keys except the newest and those in `used`. Data encrypted with them becomes permanently
    /// unreadable. Returns the number of deleted keys.
    pub fn remove_unused(
        &self,
        is_used: impl Fn(DataKeyNumber) -> bool,
        masters: &MasterKeys,
    ) -> Result<usize> {
        let mut ring = self.ring.write();
        let newest = ring.newest().0;
        let mut keys = ring.keys.clone();
        keys.retain(|number, _| *number == newest || is_used(*number));
        let gone = ring.keys.len() - keys.len();
        if gone > 0 {
            let next = Ring::encrypt(keys, masters);
            next.write(&*self.disk)?;
            *ring = next;
        }
        Ok(gone)
    }

    /// Returns whether there are keys besides the current one.
    #[must_use]
    pub fn has_older(&self) -> bool {
        self.ring.read().keys.len() > 1
    }

    /// Returns the number of the current data key.
    #[must_use]
    pub fn newest(&self) -> DataKeyNumber {
        self.ring.read().newest().0
    }

    /// Returns the ciphers for tables under a data key, if that still exists.
    #[must_use]
    pub fn table_ciphers_of(&self, number: DataKeyNumber) -> Option<TableCiphers> {
        self.get(number).map(TableCiphers::new)
    }

    /// Returns the current data key.
    pub(crate) fn current(&self) -> (DataKeyNumber, Key) {
        let ring = self.ring.read();
        let (number, key) = ring.newest();
        (number, key.clone())
    }

    /// Returns a data key, if it exists.
    pub(crate) fn get(&self, number: DataKeyNumber) -> Option<Key> {
        self.ring.read().keys.get(&number).cloned()
    }
}

impl Ring {
    fn newest(&self) -> (DataKeyNumber, &Key) {
        let newest = self.keys.last_key_value();
        let (number, key) = newest.expect("invariant: there is always a data key");
        (*number, key)
    }

    fn encrypt(keys: BTreeMap<DataKeyNumber, Key>, masters: &MasterKeys) -> Self {
        let cipher = masters.wrapping();
        let mut text = format!("{MAGIC} {}\n", masters.first());
        for (number, key) in &keys {
            let nonce: [u8; NONCE_BYTES] = random();
            let mut sealed = key.to_vec();
            let tag = cipher.seal(nonce, &number.0.to_le_bytes(), &mut sealed);
            let line = STANDARD.encode([&nonce[..], &sealed, &tag].concat());
            // Writing to a string cannot fail.
            let _ = writeln!(text, "{number} {line}");
        }
        let checksum = checksum(&text);
        Self { text: text + &checksum, encrypted_by: masters.first(), keys }
    }

    fn write(&self, disk: &dyn Disk) -> Result<()> {
        let root = DiskPath::root();
        for name in FILES {
            let path = root.join(name)?;
            let draft = root.join(&format!("{name}.new"))?;
            match disk.remove(&draft) {
                Ok(()) | Err(disk::Error::NotFound { .. }) => {}
                Err(error) => return Err(error.into()),
            }
            let file = disk.create_new(&draft)?;
            file.write_all_at(self.text.as_bytes(), 0)?;
            file.sync_data()?;
            disk.rename(&draft, &path)?;
            disk.sync_dir(&root)?;
        }
        Ok(())
    }
}

/// A parsed key file.
struct KeyFile {
    text: String,
    encrypted_by: MasterKeyId,
    keys: Vec<(DataKeyNumber, Vec<u8>)>,
}

impl KeyFile {
    fn parse(text: &str) -> Option<Self> {
        let (content, sum) = text.split_at_checked(text.len().checked_sub(CHECKSUM_DIGITS + 1)?)?;
        if checksum(content) != sum {
            return None;
        }
        let mut lines = content.lines();
        let id = lines.next()?.strip_prefix(MAGIC)?.strip_prefix(' ')?;
        let id = u32::from_str_radix(id, 16).ok()?;
        let keys = lines.map(|line| {
            let (number, sealed) = line.split_once(' ')?;
            Some((DataKeyNumber(number.parse().ok()?), STANDARD.decode(sealed).ok()?))
        });
        Some(Self {
            text: text.to_owned(),
            encrypted_by: MasterKeyId(id.to_be_bytes()),
            keys: keys.collect::<Option<_>>()?,
        })
    }

    fn decrypt(self, masters: &MasterKeys) -> Result<Ring> {
        let wanted = self.encrypted_by;
        let cipher = masters.unwrapping(wanted).ok_or(Error::WrongKeys { wanted })?;
        let mut keys = BTreeMap::new();
        for (number, sealed) in self.keys {
            let mut sealed = Zeroizing::new(sealed);
            let key = sealed
                .split_first_chunk_mut::<NONCE_BYTES>()
                .and_then(|(nonce, sealed)| cipher.open(*nonce, &number.0.to_le_bytes(), sealed))
                .and_then(|key| <[u8; KEY_BYTES]>::try_from(&*key).ok().map(Zeroizing::new));
            keys.insert(number, key.ok_or(Error::Damaged)?);
        }
        if keys.is_empty() {
            return Err(Error::Damaged);
        }
        Ok(Ring { text: self.text, encrypted_by: wanted, keys })
    }
}

fn checksum(text: &str) -> String {
    let hash = blake3::hash(text.as_bytes()).to_hex();
    let digits = hash.get(..CHECKSUM_DIGITS).unwrap_or_default();
    format!("{digits}\n")
}

/// Reads a file in the root directory; `None` if it is missing or not UTF-8.
fn read_text(disk: &dyn Disk, name: &str) -> Result<Option<String>> {
    let file = match disk.open(&DiskPath::root().join(name)?) {
        Err(disk::Error::NotFound { .. }) => return Ok(None),
        opened => opened?,
    };
    let mut bytes = vec![0; usize::try_from(file.len()?).unwrap_or(usize::MAX)];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(String::from_utf8(bytes).ok())
}

#[cfg(test)]
mod tests {
    use sim_disk::SimDisk;

    use super::*;

    fn masters(lines: &[&str]) -> MasterKeys {
        MasterKeys::parse(&lines.join("\n")).expect("keys")
    }

    fn opened(disk: &SimDisk, masters: &MasterKeys) -> Result<DataKeys> {
        DataKeys::open(Arc::new(disk.mount()), masters)
    }

    #[test]
    fn data_keys_survive_master_key_rotation() {
        let (disk, old, new) = (SimDisk::new(1), MasterKeys::generate_line(), MasterKeys::generate_line());
        assert!(!DataKeys::exist_on(&disk).expect("read"));
        let keys = opened(&disk, &masters(&[&old])).expect("begun");
        assert_eq!(keys.newest(), DataKeyNumber(1));
        let both = masters(&[&new, &old]);
        assert_eq!(keys.add(&both).expect("added"), DataKeyNumber(2));
        assert!(!keys.rewrap(&both).expect("settled"));
        let again = opened(&disk, &masters(&[&new])).expect("the new master key suffices");
        for number in [1, 2].map(DataKeyNumber) {
            assert!(again.get(number).is_some() && again.get(number) == keys.get(number));
        }
        let refused = opened(&disk, &masters(&[&old])).expect_err("refused");
        let wanted = both.first();
        assert!(matches!(refused, Error::WrongKeys { wanted: found } if found == wanted));
    }

    #[test]
    fn either_key_file_restores_the_other() {
        let (disk, line) = (SimDisk::new(1), MasterKeys::generate_line());
        let masters = masters(&[&line]);
        let known = opened(&disk, &masters).expect("begun").get(DataKeyNumber(1));
        for name in FILES {
            let path = DiskPath::new(name).expect("a name");
            assert!(disk.flip_bits(&path, 30, 1));
            let keys = opened(&disk, &masters).expect("the other file is intact");
            assert!(keys.get(DataKeyNumber(1)) == known);
            assert!(keys.rewrap(&masters).expect("written"));
            assert!(!keys.rewrap(&masters).expect("nothing to be done"));
        }
        for name in FILES {
            assert!(disk.flip_bits(&DiskPath::new(name).expect("a name"), 30, 1));
        }
        assert!(matches!(opened(&disk, &masters), Err(Error::Damaged)));
    }

    #[test]
    fn unused_keys_are_deleted() {
        let (disk, line) = (SimDisk::new(1), MasterKeys::generate_line());
        let masters = masters(&[&line]);
        let keys = opened(&disk, &masters).expect("begun");
        for _ in 0..3 {
            keys.add(&masters).expect("added");
        }
        let used = std::collections::BTreeSet::from([DataKeyNumber(2)]);
        assert_eq!(keys.remove_unused(|key| used.contains(&key), &masters).expect("written"), 2);
        let keys = opened(&disk, &masters).expect("read");
        let left = (1..=4).filter(|number| keys.get(DataKeyNumber(*number)).is_some());
        assert_eq!(left.collect::<Vec<_>>(), [2, 4]);
    }

    #[test]
    fn key_update_is_atomic_under_power_loss() {
        let line = MasterKeys::generate_line();
        let masters = masters(&[&line]);
        for seed in 0..100 {
            let disk = SimDisk::new(seed);
            let known = opened(&disk, &masters).expect("begun").get(DataKeyNumber(1));
            let keys = opened(&disk, &masters).expect("read");
            disk.cut_power_after(1 + seed % 12);
            let added = keys.add(&masters).is_ok();
            disk.crash();
            let keys = opened(&disk, &masters).expect("one file is intact");
            assert!(keys.get(DataKeyNumber(1)) == known, "seed {seed}");
            assert!(!added || keys.get(DataKeyNumber(2)).is_some(), "seed {seed}");
        }
    }
}

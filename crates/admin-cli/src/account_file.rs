//! Parses account files: CSV as exported by spreadsheets and databases, and Dovecot's passwd-file.
//!
//! Each line is parsed independently. An invalid line is reported and does not affect the others.

mod passwd;
mod quota;
mod table;
#[cfg(test)]
mod tests;
mod value;

use std::collections::HashMap;
use std::net::IpAddr;

use encoding_rs::Encoding;
use ipnet::IpNet;
use mailstore::account::QuotaLimits;
use mailstore::address::{Address, domain_of};
use mailstore::login::{LoginRules, Protocols};
use mailstore::ports::SecretChange;
use sasl::{
    AuthError, PasswordHash, is_lock_marker, is_plaintext_scheme, is_tagged_hash, looks_like_des_hash,
    looks_like_digest,
};

/// Dovecot's field for a user who receives mail, but may not log in.
const NO_LOGIN: &str = "nologin";

/// Defaults for what the file does not specify.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileOptions {
    /// Scheme for hashes without a scheme prefix.
    pub(crate) scheme: Option<String>,
    /// Domain for names without one.
    pub(crate) domain: Option<String>,
    /// Unit, in bytes, of quotas without a suffix.
    pub(crate) quota_unit: Option<u64>,
    /// Text encoding, used if the file has no byte-order mark.
    pub(crate) encoding: Option<&'static Encoding>,
}

/// A parsed account file.
#[derive(Debug)]
pub(crate) struct AccountFile {
    pub(crate) lines: Vec<Line>,
    /// Names of the ignored columns.
    pub(crate) ignored_columns: Vec<String>,
}

/// One line of the file: an account or an error.
#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) number: usize,
    /// The name as written; empty if it might be or contain a password.
    pub(crate) name: String,
    pub(crate) account: Result<ListedAccount, LineError>,
}

/// An account parsed from a line.
#[derive(Debug)]
pub(crate) struct ListedAccount {
    pub(crate) address: Address,
    /// `None` for a lock marker, and with `nologin`.
    pub(crate) secret: Option<SecretChange>,
    /// False with `nologin`.
    pub(crate) may_log_in: bool,
    pub(crate) limits: Option<QuotaLimits>,
    pub(crate) aliases: Vec<Address>,
    pub(crate) login_rules: LoginRules,
}

/// An error that makes the whole file unusable.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccountFileError {
    /// The file has no header line.
    #[error(
        "no header line found: expected a column named `address`, `email` or `username`, and one named \
         `password` or `hash`"
    )]
    NoHeader,
    /// The file contains no accounts.
    #[error("the file has no accounts")]
    Empty,
    /// The file is not text in the selected encoding.
    #[error("{0}, or name its encoding with --encoding")]
    Encoding(text_encoding::TextError),
}

/// Why a line is not added. A password may be in the wrong column, so only `Active` quotes a value, and only a word.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LineError {
    #[error("invalid account address")]
    Address,
    #[error("line {0} has the same address")]
    Repeated(usize),
    #[error("missing password")]
    NoPassword,
    #[error(transparent)]
    Hash(#[from] AuthError),
    #[error(
        "this looks like a hash without a scheme: name its scheme with --scheme, or prefix a plaintext \
         password with {{PLAIN}}"
    )]
    BareHash,
    #[error("the quota has no unit: pass --quota-unit B for bytes or --quota-unit M for megabytes")]
    QuotaUnit,
    #[error(
        "invalid or ambiguous quota: expected a size such as 1024M or 1.5G, `none`, or a rule such as *:storage=1G"
    )]
    Quota,
    #[error("invalid alias address")]
    Alias,
    #[error("invalid protocol: expected imap, pop3, managesieve or submission")]
    Protocol,
    #[error("invalid network: expected an address, or a prefix such as 192.0.2.0/24")]
    Network,
    #[error("the account is marked inactive")]
    Inactive(Address),
    #[error("unknown value{0} in the column `{1}`: expected 1, 0, true or false")]
    Active(String, String),
    #[error("more values than columns: put quotation marks around a value that contains the delimiter")]
    ExtraValues,
    #[error("a value continues on the next line: unbalanced quotation marks")]
    LineBreak,
}

/// The raw, unvalidated fields of a line. Missing fields are empty.
#[derive(Default)]
struct Fields<'a> {
    address: &'a str,
    password: &'a str,
    /// Like `password`, but never treated as plaintext.
    hash: &'a str,
    quota: &'a str,
    aliases: &'a str,
    protocols: &'a str,
    networks: &'a str,
    /// The columns that say whether the account is in use.
    switches: Vec<(&'a Switch, &'a str)>,
}

/// A boolean column such as `active` or `disabled`.
struct Switch {
    name: String,
    /// Whether true means that the account is inactive.
    is_negative: bool,
}

/// Parses an account file.
pub(crate) fn read(bytes: &[u8], options: &FileOptions) -> Result<AccountFile, AccountFileError> {
    let encoding = options.encoding.unwrap_or(encoding_rs::UTF_8);
    let text = text_encoding::decode_as(bytes, encoding).map_err(AccountFileError::Encoding)?;
    let (mut lines, ignored_columns) = if passwd::is_passwd_file(&text) {
        (passwd::read(&text, options), Vec::new())
    } else {
        table::read(&text, options)?
    };
    if lines.is_empty() {
        return Err(AccountFileError::Empty);
    }
    let has_bare_hashes = lines.iter().any(|line| matches!(line.account, Err(LineError::BareHash)));
    let mut known: HashMap<Address, usize> = HashMap::new();
    for line in &mut lines {
        // One DES hash in 500 has no capitals, and passes for a password unless the other lines give it away.
        let secret = line.account.as_ref().ok().and_then(|account| account.secret.as_ref());
        if has_bare_hashes
            && matches!(secret, Some(SecretChange::Password(text)) if looks_like_des_hash(text.trim()))
        {
            line.account = Err(LineError::BareHash);
        }
        if let Ok(account) = &line.account {
            let first = *known.entry(account.address.clone()).or_insert(line.number);
            if first != line.number {
                line.account = Err(LineError::Repeated(first));
            }
        }
    }
    Ok(AccountFile { lines, ignored_columns })
}

/// Parses a list of networks, as on the command line and in Dovecot's `allow_nets`.
pub(crate) fn networks(text: &str) -> Result<Vec<IpNet>, String> {
    let network = |text: &str| {
        let address = || text.parse::<IpAddr>().map(IpNet::from).ok();
        text.parse().ok().or_else(address).ok_or_else(|| text.to_owned())
    };
    split_list(text).map(network).collect()
}

/// Splits a list at any of the common separators.
pub(crate) fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', ',', ';', '|', '\t', '\u{a0}']).filter(|member| !member.is_empty())
}

impl Fields<'_> {
    fn line(&self, number: usize, options: &FileOptions) -> Line {
        Line { number, name: self.printable_name(), account: self.account(options) }
    }

    /// Returns the name, unless the line looks as if it has another delimiter or its columns in another order.
    fn printable_name(&self) -> String {
        let name = self.address.lines().next().unwrap_or_default();
        let is_address = |text: &str| {
            let domain = domain_of(text).and_then(|domain| domain.rsplit_once('.'));
            domain.is_some_and(|(_, top)| top.chars().all(char::is_alphabetic))
        };
        let is_joined = name.contains(|c: char| c.is_whitespace() || c.is_control() || ",;:|\"".contains(c));
        let secrets = [self.password, self.hash];
        let is_displaced = secrets.iter().any(|secret| is_address(secret.trim()))
            || secrets.iter().all(|secret| secret.is_empty())
            || (!name.contains('@') && Address::for_new_account(name).is_none());
        let is_hidden = is_joined
            || is_tagged_hash(name)
            || looks_like_digest(name)
            || (is_displaced && !is_address(name));
        if is_hidden { String::new() } else { name.to_owned() }
    }

    fn account(&self, options: &FileOptions) -> Result<ListedAccount, LineError> {
        let address = match &options.domain {
            Some(domain) if !self.address.contains('@') => {
                Address::for_new_account(&format!("{}@{domain}", self.address))
            }
            Some(_) | None => Address::for_new_account(self.address),
        };
        let address = address.ok_or(LineError::Address)?;
        let mut may_log_in = true;
        for (switch, text) in &self.switches {
            match (switch.is_active(text)?, switch.name.trim_prefix("is_")) {
                (true, _) => {}
                (false, NO_LOGIN) => may_log_in = false,
                (false, _) => return Err(LineError::Inactive(address)),
            }
        }
        let alias = |text: &str| Address::for_new_alias(text).ok_or(LineError::Alias);
        Ok(ListedAccount {
            address,
            // A password would still open the self-service pages, which no login rule governs.
            secret: if may_log_in { self.secret(options)? } else { None },
            may_log_in,
            limits: quota::limits(self.quota, options.quota_unit)?,
            aliases: split_list(self.aliases).map(alias).collect::<Result<_, _>>()?,
            login_rules: LoginRules {
                protocols: if may_log_in { protocols(self.protocols)? } else { Protocols::NONE },
                networks: networks(self.networks).map_err(|_| LineError::Network)?,
            },
        })
    }

    fn secret(&self, options: &FileOptions) -> Result<Option<SecretChange>, LineError> {
        let text = if self.hash.is_empty() { self.password } else { self.hash };
        if text.is_empty() {
            return Err(LineError::NoPassword);
        }
        let assumed = if self.hash.is_empty() { "PLAIN" } else { "CRYPT" };
        let assumed = options.scheme.as_deref().unwrap_or(assumed);
        if is_lock_marker(text, assumed) {
            return Ok(None);
        }
        // Padding does not make a hash a password.
        let trimmed = text.trim();
        let has_capitals = trimmed.chars().skip(1).any(|c| c.is_ascii_uppercase());
        let is_bare_hash = looks_like_digest(trimmed) || (looks_like_des_hash(trimmed) && has_capitals);
        let hash = match &options.scheme {
            _ if is_tagged_hash(trimmed) => text.to_owned(),
            _ if is_bare_hash && is_plaintext_scheme(assumed) => return Err(LineError::BareHash),
            Some(scheme) => format!("{{{scheme}}}{text}"),
            None if !self.hash.is_empty() => text.to_owned(),
            None => return Ok(Some(SecretChange::password(text))),
        };
        PasswordHash::parse_new(&hash)?;
        Ok(Some(SecretChange::Hash(hash)))
    }
}

impl Switch {
    /// Parses a value of the column; empty means active.
    fn is_active(&self, text: &str) -> Result<bool, LineError> {
        // These words mean the same under every heading.
        let is_active = match text.to_lowercase().as_str() {
            "" | "active" | "enabled" => Some(true),
            "inactive" | "disabled" => Some(false),
            _ => value::boolean(text).map(|is_set| is_set != self.is_negative),
        };
        is_active.ok_or_else(|| {
            let is_word = text.len() <= 12 && text.chars().all(char::is_alphabetic);
            let is_sign = text.len() <= 3 && !text.contains(char::is_control);
            let shown = (is_word || is_sign).then(|| format!(" `{text}`"));
            LineError::Active(shown.unwrap_or_default(), self.name.clone())
        })
    }
}

/// Parses a list of protocols.
fn protocols(text: &str) -> Result<Protocols, LineError> {
    let unknown = split_list(text).find(|name| Protocols::named([*name]).is_none());
    if unknown.is_some_and(|name| !name.eq_ignore_ascii_case("all")) {
        return Err(LineError::Protocol);
    }
    // An empty list means all protocols.
    if split_list(text).next().is_none() {
        return Ok(Protocols::ALL);
    }
    Ok(Protocols::named(split_list(text)).unwrap_or(Protocols::ALL))
}

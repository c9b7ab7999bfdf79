//! Parses CSV with a header line, delimited by commas, semicolons, tabs or pipes.

use csv::{ReaderBuilder, StringRecord};

use super::value::unless_null;
use super::{AccountFileError, Fields, FileOptions, Line, LineError, Switch};

const DELIMITERS: [u8; 4] = *b",;\t|";

/// Accepted column names, including those of other servers, in order of precedence.
const ADDRESS: &[&str] = &["address", "email", "e_mail", "mail", "username", "user", "login", "account"];
const PASSWORD: &[&str] = &["password", "passwd"];
const HASH: &[&str] = &["hash", "password_hash"];
const QUOTA: &[&str] = &["quota", "quota_rule", "userdb_quota_rule"];
const ALIASES: &[&str] = &["aliases", "alias"];
const PROTOCOLS: &[&str] = &["protocols"];
const NETWORKS: &[&str] = &["networks", "allow_nets"];
/// Every column with one of these names counts, with or without the prefix `is_`.
const ACTIVE: &[&str] = &["active", "enabled"];
const INACTIVE: &[&str] = &["disabled", "inactive", "suspended", "locked", "blocked", super::NO_LOGIN];

/// The column index of each field.
struct Columns {
    count: usize,
    address: usize,
    /// In the order of `Fields`, after the address.
    others: [Option<usize>; 6],
    switches: Vec<(usize, Switch)>,
    ignored_columns: Vec<String>,
}

impl Columns {
    /// Parses a record as the header line, if it is one.
    fn from_header(record: &StringRecord) -> Option<Self> {
        let names: Vec<String> =
            record.iter().map(|name| name.trim().to_lowercase().replace([' ', '-'], "_")).collect();
        let position_of =
            |known: &[&str]| known.iter().find_map(|known| names.iter().position(|name| name == known));
        let address = position_of(ADDRESS)?;
        let others = [PASSWORD, HASH, QUOTA, ALIASES, PROTOCOLS, NETWORKS].map(position_of);
        let [password, hash, ..] = others;
        password.or(hash)?;
        let switch = |(column, name): (usize, &String)| {
            let word = name.trim_prefix("is_");
            let name = name.clone();
            let is_negative = INACTIVE.contains(&word);
            (is_negative || ACTIVE.contains(&word)).then_some((column, Switch { name, is_negative }))
        };
        let switches: Vec<_> = names.iter().enumerate().filter_map(switch).collect();
        let is_read = |column: usize| {
            column == address
                || others.contains(&Some(column))
                || switches.iter().any(|(known, _)| *known == column)
        };
        let ignored_columns = record.iter().enumerate();
        let ignored_columns =
            ignored_columns.filter(|(column, name)| !is_read(*column) && !name.trim().is_empty());
        Some(Self {
            count: record.len(),
            address,
            others,
            ignored_columns: ignored_columns.map(|(_, name)| name.trim().to_owned()).collect(),
            switches,
        })
    }

    fn fields<'a>(&'a self, record: &'a StringRecord) -> Fields<'a> {
        let value = |column: usize| record.get(column).unwrap_or_default().trim();
        let [password, hash, quota, aliases, protocols, networks] =
            self.others.map(|column| column.map(value).unwrap_or_default());
        // Spaces inside the quotation marks are part of a password.
        let secret = |column: Option<usize>, trimmed: &'a str| match trimmed {
            "" => "",
            _ => column.and_then(|column| record.get(column)).unwrap_or_default(),
        };
        let hash = if password.is_empty() { hash } else { unless_null(hash) };
        let [password_column, hash_column, ..] = self.others;
        // NULL is not true: it does not disable an account, and does not say that one is active.
        let switches = self.switches.iter().map(|(column, switch)| {
            if switch.is_negative { (switch, unless_null(value(*column))) } else { (switch, value(*column)) }
        });
        Fields {
            address: unless_null(value(self.address)),
            password: secret(password_column, password),
            hash: secret(hash_column, hash),
            quota: unless_null(quota),
            aliases: unless_null(aliases),
            protocols: unless_null(protocols),
            networks: unless_null(networks),
            switches: switches.collect(),
        }
    }

    /// Returns whether an unbalanced quotation mark merged several records. Ignored columns may span lines unless a
    /// later line contains an address; the columns in use never span lines.
    fn is_broken(&self, record: &StringRecord) -> bool {
        let switches = self.switches.iter().map(|(column, _)| column);
        let columns = self.others.iter().flatten().chain([&self.address]).chain(switches);
        let mut read = columns.filter_map(|column| record.get(*column));
        let has_accounts = |value: &str| value.lines().skip(1).any(|line| line.contains('@'));
        read.any(|value| value.contains('\n')) || record.iter().any(has_accounts)
    }
}

/// Returns the accounts and the names of the ignored columns.
pub(super) fn read(text: &str, options: &FileOptions) -> Result<(Vec<Line>, Vec<String>), AccountFileError> {
    let table = DELIMITERS.into_iter().find_map(|delimiter| {
        let mut records = records(text, 1, delimiter);
        let (line, columns) =
            records.find_map(|(line, record)| Some((line, Columns::from_header(&record)?)))?;
        Some((delimiter, line, columns))
    });
    let (delimiter, header, columns) = table.ok_or(AccountFileError::NoHeader)?;
    let mut lines = Vec::new();
    let mut next = Some(header + 1);
    while let Some(first) = next.take() {
        for (number, record) in records(text, first, delimiter) {
            if record.iter().all(|value| value.trim().is_empty()) {
                continue;
            }
            if columns.is_broken(&record) {
                lines.push(Line {
                    number,
                    name: columns.fields(&record).printable_name(),
                    account: Err(LineError::LineBreak),
                });
                // Resume at the next line, which the open quote swallowed.
                next = Some(number + 1);
                break;
            }
            let mut line = columns.fields(&record).line(number, options);
            if record.iter().skip(columns.count).any(|value| !value.trim().is_empty()) {
                line.account = Err(LineError::ExtraValues);
            }
            lines.push(line);
        }
    }
    Ok((lines, columns.ignored_columns))
}

/// Returns the records starting at line `first` (1-based), each with the number of its first line. Values without
/// quotation marks are trimmed.
fn records(text: &str, first: usize, delimiter: u8) -> impl Iterator<Item = (usize, StringRecord)> {
    let start = match first {
        1 => 0,
        _ => text.match_indices('\n').nth(first - 2).map_or(text.len(), |(end, _)| end + 1),
    };
    let rest = text.get(start..).unwrap_or_default();
    let mut reader = ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(rest.as_bytes());
    let is_empty: Vec<bool> = rest.split('\n').map(str::is_empty).collect();
    std::iter::from_fn(move || {
        let mut record = StringRecord::new();
        // The input is valid UTF-8 in memory, so reading only stops at its end.
        if !reader.read_record(&mut record).unwrap_or(false) {
            return None;
        }
        let line = record.position().map_or(1, csv::Position::line);
        let skipped = usize::try_from(line).unwrap_or(usize::MAX) - 1;
        // A record's position includes the empty lines before it.
        let empty = is_empty.iter().skip(skipped).take_while(|is_empty| **is_empty).count();
        let offset = |position: &csv::Position| usize::try_from(position.byte()).ok();
        let written = rest.get(offset(record.position()?)?..offset(reader.position())?)?;
        let values = record.iter().map(|value| trim_unless_quoted(value, written));
        Some((first + skipped + empty, values.collect()))
    })
}

/// The CSV reader does not tell whether a value was quoted, so this looks for it in the record as `written`. A line break stays,
/// because it reveals an unbalanced quotation mark.
fn trim_unless_quoted<'a>(value: &'a str, written: &str) -> &'a str {
    let trimmed = value.trim_matches(|c: char| c.is_whitespace() && c != '\n');
    let is_quoted = || written.contains(&format!("\"{}\"", value.replace('"', "\"\"")));
    if trimmed == value || is_quoted() { value } else { trimmed }
}

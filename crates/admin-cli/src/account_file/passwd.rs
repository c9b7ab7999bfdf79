//! Dovecot's passwd-file: `user:password:uid:gid:gecos:home:shell:extra fields`.

use super::{Fields, FileOptions, Line, NO_LOGIN, Switch};

/// Default scheme for hashes without a prefix.
const SCHEME: &str = "CRYPT";
/// Number of lines sampled to detect the format.
const SAMPLE_LINES: usize = 50;

/// Returns whether most lines start like passwd-file entries: a name followed by a colon.
pub(super) fn is_passwd_file(text: &str) -> bool {
    let is_entry = |line: &str| {
        let name = line.split_once(':').map(|(name, _)| name);
        name.is_some_and(|name| !name.is_empty() && !name.contains([',', ';', '\t', ' ', '"']))
    };
    let lines = entries(text).map(|(_, line)| line).take(SAMPLE_LINES);
    let (matching, others): (Vec<&str>, Vec<&str>) = lines.partition(|line| is_entry(line));
    matching.len() > others.len()
}

fn entries(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let lines = (1..).zip(text.lines().map(str::trim));
    lines.filter(|(_, line)| !line.is_empty() && !line.starts_with(['#', ':']))
}

pub(super) fn read(text: &str, options: &FileOptions) -> Vec<Line> {
    let options =
        FileOptions { scheme: options.scheme.clone().or_else(|| Some(SCHEME.to_owned())), ..options.clone() };
    entries(text).map(|(number, line)| entry(line, number, &options)).collect()
}

fn entry(line: &str, number: usize, options: &FileOptions) -> Line {
    let mut parts = line.splitn(8, ':');
    let address = parts.next().unwrap_or_default();
    let password = with_scheme(parts.next().unwrap_or_default());
    let extra = parts.nth(5).unwrap_or_default();
    let value = |name: &str| {
        let mut fields = extra.split_whitespace().filter_map(|field| field.split_once('='));
        let found = fields.find(|(known, _)| known.trim_prefix("userdb_") == name);
        found.map(|(_, value)| value).unwrap_or_default()
    };
    let is_blocked = extra.split_whitespace().any(|field| field.starts_with(NO_LOGIN));
    let nologin = Switch { name: NO_LOGIN.to_owned(), is_negative: true };
    let fields = Fields {
        address,
        password: &password,
        quota: value("quota_rule"),
        networks: value("allow_nets"),
        switches: is_blocked.then_some((&nologin, "1")).into_iter().collect(),
        ..Fields::default()
    };
    fields.line(number, options)
}

/// Converts libpam-pwdfile's bracketed hash suffix, which Dovecot also accepts, to a scheme prefix.
fn with_scheme(password: &str) -> String {
    let schemes = [("[13]", "CRYPT"), ("[34]", "PLAIN-MD5"), ("[56]", "DIGEST-MD5")];
    let found = schemes.iter().find_map(|(suffix, scheme)| {
        let hash = password.strip_suffix(suffix).filter(|hash| !hash.starts_with(['{', '$']))?;
        Some(format!("{{{scheme}}}{hash}"))
    });
    found.unwrap_or_else(|| password.to_owned())
}

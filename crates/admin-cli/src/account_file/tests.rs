//! Tests with handwritten files and with exports of spreadsheets and databases.

use encoding_rs::{SHIFT_JIS, WINDOWS_1252};
use proptest::prelude::*;

use super::*;

const TABLE: &str = "\
address,password,quota,aliases,protocols,networks
ada@example.org,{SSHA512}EU+Fw/VE8iJx87lNg8quatteJBLNNvuQRhe0KOOIFa806/axg3VIN3B456WeuRFD6EvHOs932olx446zHdFoLNhpi6Y=,2G,countess@example.org ada.l@example.org,imap submission,192.0.2.0/24
grace@example.org,Käse & 7 Brote,512M,,,
linus@example.org,$6$saltstring$nan1LaIqKe3LnhaEjQ3adRAKA/N/y9RRuGHetEV7946Zi8THF47CKEUAO0.OSeFKhGi0ybbBn0DbT1vVBy23s.,none,,imap,
";

fn summary(account: &ListedAccount) -> String {
    let secret = match &account.secret {
        None => "locked".to_owned(),
        Some(SecretChange::Password(text)) => format!("password {}", **text),
        Some(SecretChange::Hash(text)) => format!("hash {}", text.chars().take(9).collect::<String>()),
    };
    let aliases: Vec<_> = account.aliases.iter().map(Address::as_str).collect();
    let limits = account.limits.map(|limits| (limits.storage_bytes, limits.messages));
    let protocols: Vec<_> = account.login_rules.protocols.names().collect();
    let networks: Vec<_> = account.login_rules.networks.iter().map(ToString::to_string).collect();
    format!(
        "{} {secret} {limits:?} {} {} {}",
        account.address,
        aliases.join("+"),
        protocols.join("+"),
        networks.join("+")
    )
}

/// Returns each line's number and parse result.
fn lines(bytes: &[u8], options: &FileOptions) -> Vec<String> {
    let file = read(bytes, options).unwrap_or_else(|error| panic!("{error}"));
    let line = |line: &Line| match &line.account {
        Ok(account) => format!("{} {}", line.number, summary(account)),
        Err(fault) => format!("{} {}: {fault}", line.number, line.name),
    };
    file.lines.iter().map(line).collect()
}

fn default_lines(text: &str) -> Vec<String> {
    lines(text.as_bytes(), &FileOptions::default())
}

/// Returns the valid accounts, without line numbers.
fn accounts(bytes: &[u8], options: &FileOptions) -> Vec<String> {
    let file = read(bytes, options).unwrap_or_else(|error| panic!("{error}"));
    let accounts = file.lines.iter().filter_map(|line| line.account.as_ref().ok());
    accounts.map(summary).collect()
}

fn expected() -> Vec<String> {
    accounts(TABLE.as_bytes(), &FileOptions::default())
}

#[test]
fn quoted_password_keeps_its_outer_spaces() {
    let secret = |value: &str| {
        let table = format!("address,password\n\nü@example.org,{value}\n");
        let mut file = read(table.as_bytes(), &FileOptions::default()).unwrap();
        match file.lines.remove(0).account.map(|account| account.secret) {
            Ok(Some(SecretChange::Password(text))) => format!("<{}>", *text),
            Ok(Some(SecretChange::Hash(text))) => format!("hash <{text}>"),
            Ok(None) => "locked".to_owned(),
            Err(error) => error.to_string(),
        }
    };
    assert_eq!(secret(r#"" pa""ss ""#), r#"< pa"ss >"#);
    assert_eq!(secret(" pass "), "<pass>");
    assert_eq!(secret(r#""{PLAIN}pass ""#), "hash <{PLAIN}pass >");
    assert_eq!(secret(r#"" * ""#), "locked");
    assert_eq!(secret(r#""  ""#), "missing password");
    assert!(secret(r#"" {SHA}2njt5THUyy/Yf96M+em2TDVtFIE= ""#).starts_with("hash"));
    assert!(secret(r#"" 5f4dcc3b5aa765d61d8327deb882cf99 ""#).contains("without a scheme"));
}

#[test]
fn catch_all_is_an_alias_but_no_account() {
    let lines =
        default_lines("address,password,aliases\n*@example.org,pass,\na@example.org,pass,*@example.org\n");
    assert!(lines[0].contains("invalid account address"), "{}", lines[0]);
    assert!(lines[1].contains("None *@example.org"), "{}", lines[1]);
}

#[test]
fn csv_is_parsed() {
    assert_eq!(
        default_lines(TABLE),
        [
            "2 ada@example.org hash {SSHA512} Some((Some(2147483648), None)) \
             countess@example.org+ada.l@example.org imap+submission 192.0.2.0/24",
            "3 grace@example.org password Käse & 7 Brote Some((Some(536870912), None))  \
             imap+pop3+managesieve+submission ",
            "4 linus@example.org hash $6$saltst Some((None, None))  imap ",
        ]
    );
}

#[test]
fn csv_dialects_and_encodings_parse_alike() {
    let utf_16 = |mark: &[u8], bytes: fn(u16) -> [u8; 2]| {
        let text = TABLE.encode_utf16().flat_map(bytes);
        mark.iter().copied().chain(text).collect::<Vec<u8>>()
    };
    let rows = |change: fn(&str) -> String| TABLE.lines().map(change).collect::<String>().into_bytes();
    let variants = [
        rows(|line| format!("{line}\r\n")),
        rows(|line| format!("{line}\r")),
        rows(|line| format!("{line},\n")),
        rows(|line| format!("{}\n", line.replace(',', ";"))),
        rows(|line| format!("{}\n", line.replace(',', "\t"))),
        rows(|line| format!("{}\n", line.replace(',', " , "))),
        rows(|line| format!("\"{}\"\n", line.replace(',', "\",\""))),
        TABLE.trim_end().as_bytes().to_vec(),
        TABLE.replacen("address,password", "E-Mail , PASSWORD", 1).into_bytes(),
        format!("\u{feff}{TABLE}").into_bytes(),
        format!("sep=,\n{TABLE}").into_bytes(),
        format!("Accounts of 2026,,,,,\n\n{TABLE}\n   \n,,,,,\n").into_bytes(),
        utf_16(&[0xff, 0xfe], u16::to_le_bytes),
        utf_16(&[0xfe, 0xff], u16::to_be_bytes),
    ];
    for (number, variant) in variants.iter().enumerate() {
        assert_eq!(accounts(variant, &FileOptions::default()), expected(), "{number}");
    }
}

#[test]
fn encoding_is_never_guessed() {
    for (encoding, password) in [(SHIFT_JIS, "焦斐"), (WINDOWS_1252, "sésame")] {
        let table = format!("address,password\nada@example.org,{password}\n");
        let (bytes, ..) = encoding.encode(&table);
        assert_eq!(
            read(&bytes, &FileOptions::default()).unwrap_err().to_string(),
            "the file is not valid UTF-8; save it as UTF-8, or name its encoding with --encoding"
        );
        let options = FileOptions { encoding: Some(encoding), ..FileOptions::default() };
        assert_eq!(accounts(&bytes, &options), accounts(table.as_bytes(), &FileOptions::default()));
    }
    let unmarked: Vec<u8> = TABLE.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let refused = read(&unmarked, &FileOptions::default()).unwrap_err();
    assert_eq!(refused, AccountFileError::Encoding(text_encoding::TextError::Nul));
    let options = FileOptions { encoding: Some(encoding_rs::UTF_16LE), ..FileOptions::default() };
    assert_eq!(accounts(&unmarked, &options), expected());
}

#[test]
fn invalid_lines_are_reported_and_do_not_affect_others() {
    let table = "\
username;name;password;quota;active
no@such@;;x;;
a@example.org;;;;
b@example.org;;{FOO}abc;;
c@example.org;;5f4dcc3b5aa765d61d8327deb882cf99;;
d@example.org;;x;1024;
e@example.org;;x;lots;
f@example.org;;x;;0
g@example.org;Gee;y;0;1
G@Example.org;;x;;
h@example.org;;\"x;;
i@example.org;;y;;
";
    let summary = default_lines(table);
    let starts = [
        "2 no@such@: invalid account address",
        "3 a@example.org: missing password",
        "4 b@example.org: expected a password hash such as {SSHA512}...; supported schemes: ARGON2I, ",
        "5 c@example.org: this looks like a hash",
        "6 d@example.org: the quota has no unit",
        "7 e@example.org: invalid or ambiguous quota",
        "8 f@example.org: the account is marked inactive",
        "9 g@example.org password y Some((None, None))",
        "10 G@Example.org: line 9 has the same address",
        "11 h@example.org: a value continues on the next line",
        "12 i@example.org password y None",
    ];
    assert_eq!(summary.len(), starts.len(), "{summary:?}");
    for (line, start) in summary.iter().zip(starts) {
        assert!(line.starts_with(start), "{line}");
    }
    let ignored_columns = read(table.as_bytes(), &FileOptions::default()).unwrap().ignored_columns;
    assert_eq!(ignored_columns, ["name"]);
}

#[test]
fn refused_line_never_shows_a_password() {
    let header = "address,password,quota,aliases,protocols,networks\n";
    let rows = [
        "a@example.org hunter2",
        "a@example.org;hunter2",
        "hunter2",
        "hunter2:x,a@example.org",
        "hunter2,a@example.org,lots",
        "{PLAIN}hunter2,a,lots",
        "a@example.org,pass,hunter2",
        "a@example.org,1G,20242",
        "a@example.org,x,,(hunter2)",
        "a@example.org,x,,,hunter2",
        "a@example.org,x,,,,hunter2",
        "\"a@example.org,hunter2\nb",
    ];
    let mut files = rows.map(|row| format!("{header}{row}\n")).to_vec();
    files.push("a@example.org hunter2\nb@example.org:x\nc@example.org:x\n".to_owned());
    for text in files {
        let line = read(text.as_bytes(), &FileOptions::default()).unwrap().lines.remove(0);
        let shown = format!("{} {}", line.name, line.account.expect_err(&text));
        assert!(!shown.contains("hunter2") && !shown.contains("20242"), "{shown}");
    }
}

#[test]
fn options_supply_missing_defaults() {
    let options = FileOptions {
        scheme: Some("SHA".to_owned()),
        domain: Some("example.org".to_owned()),
        quota_unit: Some(1 << 20),
        encoding: None,
    };
    let table = "user,hash,quota\nada,2njt5THUyy/Yf96M+em2TDVtFIE=,1024\n";
    assert_eq!(
        lines(table.as_bytes(), &options),
        [
            "2 ada@example.org hash {SHA}2njt Some((Some(1073741824), None))  imap+pop3+managesieve+submission "
        ]
    );
    let refused = default_lines(table);
    assert!(refused[0].starts_with("2 ada: expected a password hash"), "{refused:?}");
}

#[test]
fn passwd_file_is_parsed() {
    let file = "\
# Made by hand
ada@example.org:{PLAIN-MD5}b7c8707b1cbd00744a8acabed856b4b2:1000:1000::/srv/mail/ada::userdb_quota_rule=*:storage=1G:messages=1000 allow_nets=192.0.2.1,2001:db8::/32

grace@example.org:ab4Tjsm4jt25g[13]
linus@example.org:ab4Tjsm4jt25g::::::
tim@example.org:b7c8707b1cbd00744a8acabed856b4b2[34]
eve@example.org:secret
bob@example.org:ab4Tjsm4jt25g::::::nologin=y
";
    let summary = default_lines(file);
    let all = "imap+pop3+managesieve+submission";
    assert_eq!(
        summary[..4],
        [
            format!(
                "2 ada@example.org hash {{PLAIN-MD Some((Some(1073741824), Some(1000)))  {all} 192.0.2.1/32+2001:db8::/32"
            ),
            format!("4 grace@example.org hash {{CRYPT}}ab None  {all} "),
            format!("5 linus@example.org hash {{CRYPT}}ab None  {all} "),
            format!("6 tim@example.org hash {{PLAIN-MD None  {all} "),
        ]
    );
    // Dovecot also treats a value without a scheme as a crypt(3) hash.
    assert_eq!(summary[4], "7 eve@example.org: malformed password hash");
}

#[test]
fn nologin_user_gets_an_account_without_password_or_protocols() {
    let files = [
        "bob@example.org:ab4Tjsm4jt25g::::::nologin=y\n",
        "bob@example.org:::::::nologin\n",
        "address,password,nologin\nbob@example.org,secret,1\n",
    ];
    for file in files {
        let lines = read(file.as_bytes(), &FileOptions::default()).expect("parsed").lines;
        let account = lines[0].account.as_ref().expect("an account");
        assert!(account.secret.is_none() && account.login_rules.protocols == Protocols::NONE, "{file}");
    }
}

#[test]
fn file_without_accounts_is_rejected() {
    let fault = |text: &str| read(text.as_bytes(), &FileOptions::default()).err();
    for text in ["", "ada@example.org,secret\n", "address,name\nada@example.org,Ada\n"] {
        assert_eq!(fault(text), Some(AccountFileError::NoHeader), "{text:?}");
    }
    assert_eq!(fault("address,password\n"), Some(AccountFileError::Empty));
}

#[test]
fn quotas_are_read_in_the_units_of_other_servers() {
    let check = |text: &str, expected: Option<(Option<u64>, Option<u64>)>| {
        let limits = quota::limits(text, Some(1)).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(limits.map(|limits| (limits.storage_bytes, limits.messages)), expected, "{text}");
    };
    check("", None);
    check("0", Some((None, None)));
    check("1073741824", Some((Some(1 << 30), None)));
    for text in [
        "1.5G",
        "1,5 GB",
        "1536\u{a0}mb",
        "1610612736.0",
        "1,610,612,736",
        "1.536,00 M",
        "1 536 MB",
        "*:storage=1.5G",
    ] {
        check(text, Some((Some(3 << 29), None)));
    }
    check("0.0", Some((None, None)));
    check("0 GB", Some((None, None)));
    check("1 GiB", Some((Some(1 << 30), None)));
    check("*:storage=1024", Some((Some(1 << 20), None)));
    check("*:bytes=1073741824", Some((Some(1 << 30), None)));
    check("*:storage=0:messages=10", Some((None, Some(10))));
    for wrong in [
        "1,024",
        "1.024 MB",
        "1.07374E+09",
        "1.2.3G",
        "-2G",
        "Trash:storage=1G",
        "*:storage=+10%",
        "*:noenforcing",
        "*:",
    ] {
        assert!(matches!(quota::limits(wrong, Some(1)), Err(LineError::Quota)), "{wrong}");
    }
}

#[test]
fn values_are_read_as_databases_and_spreadsheets_write_them() {
    let check = |columns: &str, values: &str, expected: &str| {
        let line = default_lines(&format!("address;{columns}\na@example.org;{values}\n")).remove(0);
        assert!(line.contains(expected), "{values}: {line}");
    };
    for marker in ["*", "!", "!!", "x", "NULL", "\\N", "!$6$salt$hash", "'*"] {
        check("password", marker, "org locked");
        check("hash", marker, "org locked");
        assert!(default_lines(&format!("a@example.org:{marker}"))[0].contains("org locked"));
    }
    for active in ["1", "1.0", "1,00", "-1", "WAHR", "t"] {
        check("password;active", &format!("pw;{active}"), "password pw");
    }
    for inactive in ["0", "0.0", "FALSCH", "f"] {
        check("password;active", &format!("pw;{inactive}"), "marked inactive");
    }
    for values in ["1;0", "0;WAHR", "disabled;0"] {
        check("password;Disabled;is_locked", &format!("pw;{values}"), "marked inactive");
    }
    check("password;active;disabled;locked", "pw;1;0;NULL", "password pw");
    check("password;disabled", "pw;2", "`2` in the column `disabled`");
    check("password;active", "pw;2", "unknown value `2` in");
    check("password;active", "pw;hunter2", "unknown value in");
    check("password;hash;quota;aliases;networks", "pw;NULL;\\N;NULL;NULL", "password pw None  imap");
    check("password", "2njt5THUyy/Yf96M+em2TDVtFIE=", "looks like a hash");
    check("password", "*2470C0C06DEE42FD1618BB99005ADCA2EC9D1E19", "supported schemes");
    check("password", "first;second", "more values than columns");
}

#[test]
fn bare_hash_is_not_taken_as_a_password() {
    let refusals = |passwords: &[&str], scheme: Option<&str>| {
        let rows = (1..).zip(passwords).map(|(row, password)| format!("u{row}@example.org,{password}\n"));
        let table = format!("address,password\n{}", rows.collect::<String>());
        let options = FileOptions { scheme: scheme.map(str::to_owned), ..FileOptions::default() };
        let lines = read(table.as_bytes(), &options).unwrap().lines;
        lines.iter().filter(|line| matches!(line.account, Err(LineError::BareHash))).count()
    };
    let hashes = ["ab4Tjsm4jt25g", "!ab4Tjsm4jt25g", "'ab4Tjsm4jt25g", "5f4dcc3b5aa765d61d8327deb882cf99"];
    assert_eq!(refusals(&hashes, None), 4);
    assert_eq!(refusals(&hashes, Some("PLAIN")), 4);
    assert_eq!(refusals(&hashes, Some("CRYPT")), 0);
    assert_eq!(refusals(&["ab4Tjsm4jt25g", "ab4tjsm4jt25g"], None), 2);
    assert_eq!(refusals(&["Correcthorse2", "CorrectHorse1", "{PLAIN}ab4Tjsm4jt25g"], None), 0);
}

proptest! {
    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
        let _ = read(&bytes, &FileOptions::default());
    }

    /// No earlier line, whatever it contains, swallows a later one.
    #[test]
    fn the_last_line_is_always_read(values in proptest::collection::vec("[a-z@{}$\";,\t é0-9]{0,12}", 0..20)) {
        let mut table = "address;password\n".to_owned();
        for value in &values {
            table.push_str(&format!("{value};x\n"));
        }
        table.push_str("last@example.org;secret\n");
        let file = read(table.as_bytes(), &FileOptions::default()).unwrap();
        let last = file.lines.last().unwrap();
        prop_assert_eq!(last.number, values.len() + 2);
        prop_assert!(last.account.is_ok());
    }

    /// Any password exported by a spreadsheet is preserved exactly.
    #[test]
    fn passwords_are_preserved(password in "[a-zA-Z0-9!?,;:'\"ÄéЖ]{1,20}") {
        prop_assume!(!is_lock_marker(&password, "PLAIN") && !looks_like_des_hash(&password));
        let quoted = password.replace('"', "\"\"");
        let table = format!("address,password\nada@example.org,\"{quoted}\"\n");
        let file = read(table.as_bytes(), &FileOptions::default()).unwrap();
        let account = file.lines[0].account.as_ref().unwrap();
        let Some(SecretChange::Password(typed)) = &account.secret else {
            panic!("parsed as a hash")
        };
        prop_assert_eq!(&**typed, &password);
    }
}

//! External identity sources: Debian's slapd, PostgreSQL, PgBouncer and MariaDB.

mod conflicts;
mod databases;
mod directories;
mod login_names;
mod months;
mod restrictions;
mod shared_aliases;

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use cluster_tests::certificates::Certificates;
use cluster_tests::ports::free_address;
use cluster_tests::process::Process;
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, lmtp, mail, wait};

/// An LDAP directory that accepts passwords only over TLS.
const SLAPD: &str = r#"include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload ppolicy
TLSCertificateFile CERTIFICATE
TLSCertificateKeyFile KEY
security simple_bind=128
database mdb
directory DIRECTORY
suffix "dc=example,dc=org"
rootdn "cn=facteur,dc=example,dc=org"
rootpw "a secret"
overlay ppolicy
"#;

const PEOPLE: &str = "dn: dc=example,dc=org
objectClass: dcObject
objectClass: organization
dc: example
o: Example

dn: uid=jdoe,dc=example,dc=org
objectClass: inetOrgPerson
uid: jdoe
cn: John Doe
sn: Doe
mail: john.doe@example.org
userPassword: pencil
employeeNumber: 1
";

/// `Hello world!`, from the sha-crypt specification.
const HASH: &str =
    "$6$saltstring$svn8UoSVapNtMuq1ukKS4tPQd8iKwSMHWjl/O817G3uBnIFNjnQJuesI68u4OTLiBFdcbYEdFCoEOfaS35inz1";

fn path_string(path: &Path) -> String {
    path.display().to_string()
}

fn quoted(path: &Path) -> String {
    format!("{:?}", path_string(path))
}

/// Starts Debian's slapd with one user.
fn slapd(scratch: &Scratch, certificates: &Certificates) -> (Process, SocketAddr) {
    let config = SLAPD
        .replace("CERTIFICATE", &path_string(&certificates.certificate))
        .replace("KEY", &path_string(&certificates.key))
        .replace("DIRECTORY", &path_string(&scratch.folder("directory")));
    let config = scratch.file("slapd.conf", config);
    let people = scratch.file("people.ldif", PEOPLE);
    Program::new("/usr/sbin/slapadd")
        .arguments(["-f".as_ref(), config.as_os_str(), "-l".as_ref(), people.as_os_str()])
        .succeed();
    let address = free_address();
    let mut command = Command::new("/usr/sbin/slapd");
    command.args(["-d", "0", "-h", &format!("ldap://{address}"), "-f"]);
    let process = Process::start(command.arg(config), &scratch.join("slapd.log"));
    wait::until("slapd", || TcpStream::connect(address).ok());
    (process, address)
}

/// Delivers a message and returns the reply.
fn deliver(server: &Server, recipient: &str) -> String {
    let message = mail::message("Hello", "from afar");
    let replies = lmtp::deliver(server.access().lmtp, &[recipient.to_owned()], &message);
    replies.expect("a reply").concat()
}

/// Logs in over TLS, and counts the messages in INBOX.
fn messages_of(server: &Server, name: &str, password: &str) -> u64 {
    let mut client = Imap::connect(server.access()).expect("a greeting");
    client.ok(format!("LOGIN \"{name}\" \"{password}\""));
    client.count("INBOX")
}

/// Returns `OK` or the response code of a login.
fn login(server: &Server, name: &str, password: &str) -> String {
    let mut client = Imap::connect(server.access()).expect("a greeting");
    let response =
        client.run(format!("LOGIN {{{}+}}\r\n{name} \"{password}\"", name.len())).expect("an answer");
    match response.status {
        cluster_tests::imap::Status::Ok => "OK".to_owned(),
        _ => response.text.split(['[', ']']).nth(1).unwrap_or(&response.text).to_owned(),
    }
}

/// Returns options with an external source and without limits on failed logins.
fn with_source(source: &str) -> ServerOptions {
    ServerOptions::default()
        .set("identity", "sources", &format!("[\"accounts\", {source:?}]"))
        .set("identity", "mail_ttl", "\"0\"")
        .set("identity", "outage_ttl", "\"0\"")
        .set("identity", "timeout", "\"15s\"")
        .set("auth", "failure_delay", "\"0\"")
        .set("auth", "failures_per_user_and_minute_max", "10000")
}

fn add_app_password(server: &Server, account: &str) -> String {
    let added = server.admin_ok(&["account", "app-password", "add", account, "Phone"]);
    let password = added.split_whitespace().find(|word| word.len() == 19 && word.matches('-').count() == 3);
    password.expect("an app password").to_owned()
}

#[test]
fn ldap_user_receives_mail_and_logs_in() {
    let scratch = Scratch::new();
    let certificates = Certificates::make(&scratch);
    let (mut slapd, address) = slapd(&scratch, &certificates);
    // The certificate is issued for the host name.
    let url = format!("[\"ldap://localhost:{}\"]", address.port());
    let password = scratch.file("password", "a secret\n");
    let options = ServerOptions::default()
        .set("identity", "sources", "[\"accounts\", \"ldap\"]")
        .set("identity", "default_domain", "\"example.org\"")
        .set("ldap", "urls", &url)
        .set("ldap", "ca_file", &quoted(&certificates.ca))
        .set("ldap", "bind_dn", "\"cn=facteur,dc=example,dc=org\"")
        .set("ldap", "password_file", &quoted(&password))
        .set("ldap", "base", "\"dc=example,dc=org\"")
        .set("ldap", "filter", "\"(|(uid=%n)(mail=%u))\"")
        .set("ldap", "quota_attribute", "\"employeeNumber\"")
        .set("ldap", "quota_unit", "\"1MiB\"");
    let server = Server::start_with(options);
    let result = server.administer(&["identity", "test", "jdoe"], "");
    let expected =
        "ldap: account john.doe@example.org, quota 1048576 bytes, password verified by the source\n";
    assert_eq!(result.text(), expected, "{result}");
    assert!(deliver(&server, "john.doe@example.org").starts_with("250"));
    assert!(deliver(&server, "nobody@example.org").starts_with("550"));
    assert_eq!(messages_of(&server, "jdoe", "pencil"), 1);
    assert_eq!(messages_of(&server, "John.Doe@example.org", "pencil"), 1);
    let mut client = Imap::connect(server.access()).expect("a greeting");
    for (name, password) in [("jdoe", "pen"), ("*", "pencil")] {
        let refusal = client.refused(format!("LOGIN \"{name}\" \"{password}\""));
        assert!(refusal.text.starts_with("[AUTHENTICATIONFAILED]"), "{}", refusal.text);
    }
    client.ok("LOGIN jdoe pencil");
    let quota = client.ok("GETQUOTAROOT INBOX").lines().join("\n");
    assert!(quota.contains("STORAGE") && quota.contains(" 1024"), "{quota}");

    slapd.kill();
    assert_eq!(messages_of(&server, "jdoe", "pencil"), 1, "served from the cache");
    assert_eq!(messages_of(&server, ACCOUNTS[0], PASSWORD), 0);
    let mut client = Imap::connect(server.access()).expect("a greeting");
    let refusal = client.refused("LOGIN somebody pencil");
    assert!(refusal.text.starts_with("[UNAVAILABLE]"), "{}", refusal.text);
    assert!(deliver(&server, "john.doe@example.org").starts_with("250"));
    assert!(deliver(&server, "somebody@example.org").starts_with("451"));
}

/// Returns the command line for a program of the newest PostgreSQL version, which refuses to run as root.
fn postgresql_command(name: &str) -> Vec<String> {
    let versions = std::fs::read_dir("/usr/lib/postgresql").expect("PostgreSQL; run `bash .ci/install`");
    let newest = versions.map(|version| version.expect("a version").path()).max();
    let program = newest.expect("a version").join("bin").join(name);
    let user = ["setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"];
    let user = user.iter().filter(|_| rustix::process::geteuid().is_root());
    user.map(|word| (*word).to_owned()).chain([path_string(&program)]).collect()
}

/// Runs a PostgreSQL program to completion.
fn run_postgresql(name: &str, arguments: &[&str], input: &str) {
    let words = postgresql_command(name);
    let program = Program::new(&words[0]).arguments(&words[1..]);
    program.arguments(arguments).input(input).succeed();
}

/// The database's password, which looks as if it were percent-encoded.
const DATABASE_PASSWORD: &str = "a %41 secret";

/// Starts PostgreSQL with PostfixAdmin's mailbox table.
fn postgresql(scratch: &Scratch) -> (Process, SocketAddr) {
    let data = path_string(&scratch.folder("data"));
    if rustix::process::geteuid().is_root() {
        Program::new("chown").arguments(["postgres", &data]).succeed();
    }
    let password = format!("--pwfile={}", path_string(&scratch.file("owner", DATABASE_PASSWORD)));
    let owner = ["--username=facteur", "--auth=scram-sha-256", &password];
    let location = ["--no-sync", "--locale=C", "--encoding=UTF8", "-D", &data];
    run_postgresql("initdb", &[&owner[..], &location[..]].concat(), "");
    let tables = format!(
        "CREATE TABLE mailbox (username varchar(255) PRIMARY KEY, password varchar(255), quota bigint, active boolean);\n\
         INSERT INTO mailbox VALUES ('ann@example.org', '{HASH}', 1048576, true), ('bob@example.net', '{HASH}', 0, false);\n"
    );
    run_postgresql("postgres", &["--single", "-D", &data, "postgres"], &tables);
    let address = free_address();
    let words = postgresql_command("postgres");
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).args(["-D", &data, "-k", &data]);
    command.args(["-c", "listen_addresses=127.0.0.1", "-p", &address.port().to_string()]);
    let process = Process::start(&mut command, &scratch.join("postgresql.log"));
    wait::until("PostgreSQL", || process.output().contains("ready to accept").then_some(()));
    (process, address)
}

#[test]
fn sql_user_receives_mail_and_logs_in() {
    let scratch = Scratch::new();
    let (_postgresql, address) = postgresql(&scratch);
    let password = scratch.file("password", DATABASE_PASSWORD);
    let query =
        "SELECT username AS user, password, quota FROM mailbox WHERE username = '%u' AND active = '1'";
    let options = ServerOptions::default()
        .set("identity", "sources", "[\"accounts\", \"sql\"]")
        .set("sql", "url", &format!("\"postgresql://facteur@{address}/postgres\""))
        .set("sql", "password_file", &quoted(&password))
        .set("sql", "query", &format!("\"{query}\""));
    let server = Server::start_with(options);
    assert_eq!(messages_of(&server, "Ann@example.org", "Hello world!"), 0);
    assert!(deliver(&server, "ann+lists@example.org").starts_with("250"));
    assert_eq!(messages_of(&server, "ann@example.org", "Hello world!"), 1);
    let mut client = Imap::connect(server.access()).expect("a greeting");
    for name in ["bob@example.net", "x'OR'1'='1"] {
        let refusal = client.refused(format!("LOGIN \"{name}\" \"Hello world!\""));
        assert!(refusal.text.starts_with("[AUTHENTICATIONFAILED]"), "{}", refusal.text);
    }
    assert!(deliver(&server, "bob@example.net").starts_with("550"));
}

//! slapd as sites run it: with locks, changing addresses, a second server and a self-signed certificate.

use std::net::TcpListener;

use super::*;

const JOHN: &str = "john.doe@example.org";
const REFUSED: &str = "AUTHENTICATIONFAILED";

struct Directory {
    _process: Process,
    url: String,
    certificate: std::path::PathBuf,
    scratch: Scratch,
}

impl Directory {
    /// The certificate is a CA's, and has no subjectAltName.
    fn start() -> Self {
        let scratch = Scratch::new();
        let (certificate, key) = (scratch.join("ldap.pem"), scratch.join("ldap.key"));
        Program::new("openssl")
            .arguments(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=ldap"])
            .arguments(["-out", &path_string(&certificate), "-keyout", &path_string(&key)])
            .succeed();
        let (process, address) =
            slapd(&scratch, &Certificates { ca: certificate.clone(), certificate: certificate.clone(), key });
        Self { _process: process, url: format!("ldap://{address}"), certificate, scratch }
    }

    fn options(&self) -> ServerOptions {
        with_source("ldap")
            .set("ldap", "urls", &format!("[{:?}]", self.url))
            .set("ldap", "ca_file", &quoted(&self.certificate))
            .set("ldap", "base", "\"dc=example,dc=org\"")
            .set("ldap", "filter", "\"(|(uid=%n)(mail=%u))\"")
    }

    /// Applies LDIF to John's entry.
    fn change(&self, change: &str) {
        self.change_entry("jdoe", change);
    }

    fn change_entry(&self, uid: &str, change: &str) {
        Program::new("ldapmodify")
            .arguments(["-x", "-ZZ", "-o", "tls_reqcert=never", "-e", "relax", "-H", &self.url])
            .arguments(["-D", "cn=facteur,dc=example,dc=org", "-w", "a secret"])
            .input(format!("dn: uid={uid},dc=example,dc=org\nchangetype: {change}\n").as_str())
            .succeed();
    }

    fn set(&self, attribute: &str, values: &[&str]) {
        let values: Vec<String> = values.iter().map(|value| format!("\n{attribute}: {value}")).collect();
        self.change(&format!("modify\nreplace: {attribute}{}", values.concat()));
    }
}

#[test]
fn lock_applies_to_app_passwords_and_not_to_mail() {
    let directory = Directory::start();
    let server = Server::start_with(directory.options());
    let offered = Imap::connect(server.access()).unwrap().ok("CAPABILITY").lines().concat();
    assert!(offered.contains("AUTH=PLAIN") && !offered.contains("SCRAM"), "{offered}");
    assert_eq!(login(&server, "jdoe", "pencil"), "OK");
    let app_password = add_app_password(&server, JOHN);
    // A lock by an administrator, a lockout that is over, and none.
    for (lock, expected) in [
        (&["000001010000Z"][..], [REFUSED, REFUSED]),
        (&["20200101000000Z"], [REFUSED, "OK"]),
        (&[], ["OK", "OK"]),
    ] {
        directory.set("pwdAccountLockedTime", lock);
        assert_eq!(
            [&app_password, "pencil"].map(|password| login(&server, JOHN, password)),
            expected,
            "{lock:?}"
        );
        assert!(deliver(&server, JOHN).starts_with("250"));
    }
}

#[test]
fn account_is_tied_to_the_entry() {
    let directory = Directory::start();
    let server = Server::start_with(directory.options());
    assert!(deliver(&server, JOHN).starts_with("250"));
    directory.set("mail", &["john.roe@example.org", JOHN]);
    assert_eq!(messages_of(&server, "jdoe", "pencil"), 1);
    assert!(deliver(&server, JOHN).starts_with("250"));
    assert_eq!(messages_of(&server, "john.roe@example.org", "pencil"), 2);

    directory.change("delete");
    directory.change(
        "add\nobjectClass: inetOrgPerson\ncn: J\nsn: Roe\nmail: john.roe@example.org\nuserPassword: pen",
    );
    assert_eq!(login(&server, "jdoe", "pen"), "UNAVAILABLE");
    assert!(deliver(&server, "john.roe@example.org").starts_with("451"));
    server.admin_ok(&["account", "passwd", "john.roe@example.org", "--from-source"]);
    assert_eq!(messages_of(&server, "jdoe", "pen"), 2);
    let local = server.administer(&["account", "passwd", ACCOUNTS[0], "--from-source"], "");
    assert!(local.errors.contains("no identity source has"), "{local}");
}

#[test]
fn new_login_name_defers_mail_if_the_filter_finds_no_address() {
    let directory = Directory::start();
    let server = Server::start_with(directory.options().set("ldap", "filter", "\"(uid=%n)\""));
    let rename = |from: &str, to: &str| {
        directory.change_entry(from, &format!("modrdn\nnewrdn: uid={to}\ndeleteoldrdn: 1"));
    };
    let assert_reply = |server: &Server, code: &str| {
        let reply = deliver(server, JOHN);
        assert!(reply.starts_with(code), "{reply}");
    };
    assert_eq!(login(&server, "jdoe", "pencil"), "OK");
    assert_reply(&server, "250");

    rename("jdoe", "jroe");
    assert_reply(&server, "451");
    wait::until("the warning with the remedy", || {
        let parts = ["facteur doctor", "conflict=owner_missing"];
        server.has_logged(&parts).then_some(())
    });
    server.admin_ok(&["account", "passwd", JOHN, "--from-source", "--login-name", "jroe"]);
    assert_reply(&server, "250");

    rename("jroe", "jpoe");
    assert_reply(&server, "451");
    assert_eq!(messages_of(&server, "jpoe", "pencil"), 2);
    assert_reply(&server, "250");

    directory.change_entry("jpoe", "delete");
    assert_reply(&server, "550");
}

#[test]
fn second_server_answers_for_a_silent_one_with_the_hashes_of_directories() {
    let (directory, silent) = (Directory::start(), TcpListener::bind("127.0.0.1:0").unwrap());
    let urls = format!("[\"ldap://{}\", {:?}]", silent.local_addr().unwrap(), directory.url);
    let server = Server::start_with(directory.options().set("ldap", "urls", &urls).set(
        "ldap",
        "password_attribute",
        "\"userPassword\"",
    ));
    let argon2 = Program::new("/usr/sbin/slappasswd")
        .arguments(["-o", "module-load=argon2", "-h", "{ARGON2}", "-s", "secret"])
        .succeed();
    // Computed with Python's hashlib, in the format of 389 Directory Server.
    let pbkdf2 = "{PBKDF2-SHA512}10000$6Onq6+zt7u/w8fLz9PX29/j5+vv8/f7/$\
        TIQ54xetiqqdX0GrrEict81yCg5P424mZiTl7/W0p0+mzQ6Dlwyq7o8GD1GPVrp9fwo7n2xJ4cS7ofS4piF/cg==";
    for hash in [argon2.trim(), pbkdf2, &pbkdf2.replace('+', ".").replace('=', "")] {
        directory.set("userPassword", &[hash]);
        assert_eq!(
            ["secret", "other"].map(|password| login(&server, JOHN, password)),
            ["OK", REFUSED],
            "{hash}"
        );
    }
}

#[test]
fn config_check_names_the_setting_that_cannot_work() {
    let directory = Directory::start();
    let server = Server::start_with(directory.options());
    let other = Certificates::make(&directory.scratch).ca;
    for (setting, value) in [
        ("ldap.base", "dc=example,dc=com"),
        ("ldap.filter", "(mail=%u"),
        ("ldap.filter", "(uid=jdoe)"),
        ("ldap.urls", &format!("{}, ldap://{}", directory.url, free_address())),
        ("ldap.ca_file", &path_string(&other)),
        ("identity.default_scheme", "SHA-CRYPT"),
    ] {
        let checked =
            server.administer(&["config", "check", "--connect", "--set", &format!("{setting}={value}")], "");
        assert!(!checked.status.success() && checked.errors.contains(&format!("`{setting}`")), "{checked}");
    }
}

#[test]
fn shared_alias_reaches_all_its_users_and_follows_the_directory() {
    let directory = Directory::start();
    for user in shared_aliases::USERS {
        let entry =
            format!("objectClass: inetOrgPerson\ncn: A\nsn: User\nmail: {user}\nuserPassword: Hello world!");
        directory.change_entry(user, &format!("add\n{entry}"));
    }
    // The standard schemas have no attribute for aliases.
    let options = directory.options().set("ldap", "filter", "\"(|(mail=%u)(description=%u))\"").set(
        "ldap",
        "alias_attribute",
        "\"description\"",
    );
    shared_aliases::check(&Server::start_with(options), |aliases| {
        for (user, alias) in shared_aliases::USERS.into_iter().zip(aliases) {
            let value = match alias {
                "" => String::new(),
                _ => format!("\ndescription: {alias}"),
            };
            directory.change_entry(user, &format!("modify\nreplace: description{value}"));
        }
    });
}

#[test]
fn entry_is_found_by_its_id_and_confirmed_by_the_filter() {
    const RENAMED: &str = "john.roe@example.org";
    let directory = Directory::start();
    let mut server =
        Server::start_with(directory.options().set("ldap", "filter", "\"(&(mail=%u)(!(title=left)))\""));
    server.admin_ok(&["team", "add", "info@example.org", JOHN]);
    server.admin_ok(&["alias", "add", JOHN, "jd@example.org"]);
    directory.set("mail", &[RENAMED]);
    for to in ["info@example.org", "jd@example.org"] {
        assert!(deliver(&server, to).starts_with("250"), "{to}");
    }
    wait::until("the team's copy", || (messages_of(&server, RENAMED, "pencil") == 2).then_some(()));
    directory.set("title", &["left"]);
    assert!(deliver(&server, RENAMED).starts_with("550"));

    // With a cache, only the search that renews an absence can notice a return.
    server.stop();
    server.reconfigure(|options| options.set("identity", "mail_ttl", "\"200ms\""));
    server.restart();
    assert!(deliver(&server, "jd@example.org").starts_with("550"));
    directory.change(&format!("modify\nreplace: title\n-\nreplace: mail\nmail: {JOHN}"));
    wait::until("his return", || deliver(&server, "jd@example.org").starts_with("250").then_some(()));
    assert_eq!(messages_of(&server, JOHN, "pencil"), 3);
}

#[test]
fn mail_follows_a_directory_through_random_months() {
    let directory = Directory::start();
    let options =
        directory.options().set("ldap", "filter", "\"(&(|(mail=%u)(description=%u))(!(title=left)))\"");
    let mut server = Server::start_with(options.set("ldap", "alias_attribute", "\"description\""));
    for (seed, ids) in [(3, "[\"entryUUID\"]"), (4, "[]")] {
        server.stop();
        server.reconfigure(|options| options.set("ldap", "id_attributes", ids));
        server.restart();
        let mut published: Vec<testkit::source_month::Person> = Vec::new();
        let mut known = std::collections::BTreeSet::new();
        months::play(&server, seed, ids != "[]", |people| {
            // The directory stays reachable.
            let Some(people) = people else { return };
            for left in published.iter().filter(|old| people.iter().all(|person| person.number != old.number))
            {
                directory
                    .change_entry(&format!("{seed}-{}", left.number), "modify\nreplace: title\ntitle: left");
            }
            for person in people.iter().filter(|person| !published.contains(person)) {
                let uid = format!("{seed}-{}", person.number);
                let aliases =
                    Vec::from_iter(person.aliases.iter().map(|alias| format!("\ndescription: {alias}")))
                        .concat();
                let mail = &person.address;
                let change = if known.insert(person.number) {
                    format!(
                        "add\nobjectClass: inetOrgPerson\ncn: A\nsn: User\nuserPassword: {PASSWORD}\nmail: {mail}{aliases}"
                    )
                } else {
                    format!(
                        "modify\nreplace: title\n-\nreplace: mail\nmail: {mail}\n-\nreplace: description{aliases}"
                    )
                };
                directory.change_entry(&uid, &change);
            }
            published = people.to_vec();
        });
    }
}

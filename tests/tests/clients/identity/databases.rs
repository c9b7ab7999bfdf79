//! PgBouncer, column types, and the manual's recipes on MariaDB.

use std::net::TcpListener;

use super::*;

const ANN: &str = "ann@example.org";

/// Returns what `facteur identity test` says.
fn look_up(server: &Server, query: &str, name: &str, protocol: &str) -> String {
    server.admin_ok(&[
        "identity",
        "test",
        name,
        "--protocol",
        protocol,
        "--set",
        &format!("sql.query={query}"),
    ])
}

fn start_server(url: &str, scratch: &Scratch, options: ServerOptions) -> Server {
    Server::start_with(
        options
            .set("sql", "url", &format!("{url:?}"))
            .set("sql", "password_file", &quoted(&scratch.file("password", DATABASE_PASSWORD)))
            .set("sql", "query", "\"SELECT username AS user, password FROM mailbox WHERE username = '%u'\""),
    )
}

fn pgbouncer(scratch: &Scratch, database: SocketAddr, address: SocketAddr) -> Process {
    let users = scratch.file("pgbouncer.users", format!("\"facteur\" {DATABASE_PASSWORD:?}\n"));
    let config = format!(
        "[databases]\n* = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {}\nunix_socket_dir =\n\
         auth_type = scram-sha-256\nauth_file = {}\npool_mode = transaction\ndefault_pool_size = 2\nserver_round_robin = 1\n",
        database.port(),
        address.port(),
        users.display()
    );
    let mut command = Command::new("/usr/sbin/pgbouncer");
    command.args(rustix::process::geteuid().is_root().then_some("--user=postgres"));
    let process =
        Process::start(command.arg(scratch.file("pgbouncer.ini", config)), &scratch.join("pgbouncer.log"));
    wait::until("PgBouncer", || TcpStream::connect(address).ok());
    process
}

#[test]
fn postgresql_works_behind_pgbouncer_and_fails_over() {
    let (scratch, pooled) = (Scratch::new(), free_address());
    let (_postgresql, direct) = postgresql(&scratch);
    let mut pooler = pgbouncer(&scratch, direct, pooled);
    let mut server =
        start_server(&format!("postgresql://facteur@{pooled}/postgres"), &scratch, with_source("sql"));
    assert_eq!(login(&server, ANN, "Hello world!"), "OK");
    std::thread::scope(|scope| {
        for _ in 0..6 {
            scope.spawn(|| (0..5).for_each(|_| assert_eq!(login(&server, ANN, "Hello world!"), "OK")));
        }
    });
    for (column, expected) in [
        ("7::smallint AS quota", "quota 7 bytes"),
        ("30000000000.5::numeric AS quota", "quota 30000000000 bytes"),
        ("2^31 AS quota", "quota 2147483648 bytes"),
        ("true AS nologin", "forbidden by `nologin`"),
        ("false AS nologin, gen_random_uuid() AS stable_id", "default quota, no password"),
        ("ARRAY['a@example.org', NULL] AS aliases", "alias a@example.org"),
        ("'192.0.2.0/24'::cidr AS allow_nets", "logins from 192.0.2.0/24"),
        ("now() AS created", "\"created\" is ignored"),
    ] {
        let found = look_up(&server, &format!("SELECT '%u'::char(40) AS user, {column}"), ANN, "imap");
        assert!(found.contains(expected), "{column}: {found}");
    }

    pooler.kill();
    assert_eq!(login(&server, ANN, "Hello world!"), "UNAVAILABLE");
    assert!(deliver(&server, "new@example.org").starts_with("451"));
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let hosts = format!("[\"{}\", \"{direct}\"]", silent.local_addr().unwrap());
    server.stop();
    server.reconfigure(|options| options.set("sql", "fallback_hosts", &hosts));
    server.restart();
    assert_eq!(login(&server, ANN, "Hello world!"), "OK");
}

struct MariaDb {
    server: Server,
    _process: Process,
    scratch: Scratch,
}

impl MariaDb {
    fn start() -> Self {
        let (scratch, address) = (Scratch::new(), free_address());
        let mut command = Command::new("/usr/sbin/mariadbd");
        command.args([
            "--no-defaults",
            "--skip-grant-tables",
            "--skip-innodb",
            "--default-storage-engine=MyISAM",
        ]);
        command.args(rustix::process::geteuid().is_root().then_some("--user=root"));
        command.args(["--bind-address=127.0.0.1", "--port", &address.port().to_string()]);
        command.arg("--datadir").arg(scratch.folder("data")).arg("--socket").arg(scratch.join("socket"));
        let _database = scratch.folder("data/mail");
        let process = Process::start(&mut command, &scratch.join("mariadb.log"));
        wait::until("MariaDB", || process.output().contains("ready for connections").then_some(()));
        let server = start_server(&format!("mysql://facteur@{address}/mail"), &scratch, with_source("sql"));
        Self { server, _process: process, scratch }
    }

    fn reset(&self, statements: &str) {
        Program::new("mariadb")
            .arguments([
                "--no-defaults",
                "--default-character-set=utf8mb4",
                "--socket",
                &path_string(&self.scratch.join("socket")),
            ])
            .input(format!("DROP DATABASE mail; CREATE DATABASE mail; USE mail; {statements};").as_str())
            .succeed();
    }

    /// Runs the query below a heading of the manual after each update, and compares the protocols that it admits.
    fn check_recipe(&self, heading: &str, tables: &str, cases: &[(&str, &str)]) {
        let manual =
            std::fs::read_to_string(cluster_tests::binary::repository().join("docs/operate/identity.md"))
                .expect("the manual");
        let query = manual
            .split_once(&format!("## {heading}\n"))
            .expect("the heading")
            .1
            .split("\"\"\"")
            .nth(1)
            .expect("a query");
        for (update, expected) in cases {
            self.reset(&format!("{}; UPDATE {update}", tables.replace("HASH", HASH)));
            let admits = |protocol: &&str| {
                let found = look_up(&self.server, query, ANN, protocol);
                found.contains("account")
                    && (*protocol == "lmtp" || (found.contains("its hash") && !found.contains("logins")))
            };
            let admitted: Vec<&str> = ["imap", "submission", "lmtp"].into_iter().filter(admits).collect();
            assert_eq!(admitted.join(" "), *expected, "{heading}: {update}");
        }
    }
}

#[test]
fn mariadb_columns_of_any_type_and_character_set_work() {
    let database = MariaDb::start();
    let server = &database.server;
    database.reset(&format!(
        "CREATE TABLE mailbox (username varchar(99), password blob, a tinyint, b int unsigned, c decimal(20, 3), d tinyint(1), \
         e bit(1), f enum('n', 'y'), g datetime) CHARSET latin1; \
         INSERT INTO mailbox VALUES ('jörg@example.org', '{HASH}', 7, 4000000000, 5, 1, 0, 'y', NOW())"
    ));
    assert_eq!(login(server, "jörg@example.org", "Hello world!"), "OK");
    assert_eq!(login(server, "用户@example.org", "Hello world!"), "AUTHENTICATIONFAILED");
    for (column, expected) in [
        ("a AS quota", "quota 7 bytes"),
        ("b AS quota", "quota 4000000000 bytes"),
        ("c AS quota", "quota 5 bytes"),
        ("d AS nologin", "forbidden by `nologin`"),
        ("e AS nologin", "default quota, no password"),
        ("f AS nologin", "forbidden by `nologin`"),
        ("g", "\"g\" is ignored"),
    ] {
        let found = look_up(server, &format!("SELECT username AS user, {column} FROM mailbox"), ANN, "imap");
        assert!(found.contains(expected), "{column}: {found}");
    }
}

#[test]
fn user_gets_no_second_account_between_a_rename_and_the_change_in_the_database() {
    const RENAMED: &str = "ann.berg@example.org";
    const SECRET: &str = "Hello world!";
    let mut database = MariaDb::start();
    database.server.stop();
    database.server.reconfigure(|options| options.set("identity", "mail_ttl", "\"1h\""));
    database.server.restart();
    let server = &database.server;
    let only_user = |user: &str| {
        database.reset(&format!("CREATE TABLE mailbox SELECT '{user}' username, '{HASH}' password"));
    };
    let assert_reply = |recipient: &str, code: &str| {
        let reply = deliver(server, recipient);
        assert!(reply.starts_with(code), "{recipient}: {reply}");
    };
    only_user(ANN);
    assert_reply(ANN, "250");

    let renamed = server.administer(&["account", "rename", ANN, RENAMED], "");
    assert!(renamed.status.success() && renamed.errors.contains("change it there"), "{renamed}");
    assert_reply(ANN, "451");
    assert_eq!(login(server, ANN, SECRET), "UNAVAILABLE");
    wait::until("the warning with the remedy", || {
        let parts = ["facteur doctor", "conflict=vacated"];
        server.has_logged(&parts).then_some(())
    });

    only_user(RENAMED);
    assert_reply(RENAMED, "250");
    assert_eq!(messages_of(server, RENAMED, SECRET), 2);
    assert_eq!(login(server, ANN, SECRET), "AUTHENTICATIONFAILED");
    // The node still has its lookup of the former address.
    assert_reply(ANN, "451");
    assert!(!server.administer(&["account", "show", ANN], "").status.success());
}

#[test]
fn new_login_name_defers_mail_if_the_query_finds_no_address() {
    let mut database = MariaDb::start();
    let query = "\"SELECT email AS user, password FROM mailbox WHERE login = '%n'\"";
    database.server.stop();
    database.server.reconfigure(|options| options.set("sql", "query", query));
    database.server.restart();
    let server = &database.server;
    for name in ["web12p1", "web13p1"] {
        database
            .reset(&format!("CREATE TABLE mailbox SELECT '{name}' login, '{ANN}' email, '{HASH}' password"));
        assert_eq!(login(server, name, "Hello world!"), "OK");
        assert!(deliver(server, ANN).starts_with("250"), "{name}");
        database.reset("CREATE TABLE mailbox (login text, email text, password text)");
        assert!(deliver(server, ANN).starts_with("451"), "{name}");
    }
}

#[test]
fn recipes_of_mailcow_and_postfixadmin_keep_their_restrictions() {
    let database = MariaDb::start();
    let tables = "CREATE TABLE domain SELECT 'example.org' domain, 1 active, 0 backupmx, 0 relay_all_recipients, 0 relay_unknown_only, \
        0 password_expiry; CREATE TABLE tfa SELECT 'ann@example.org' username, 0 active; \
        CREATE TABLE mailbox (attributes json, kind varchar(9) DEFAULT '') SELECT 'ann@example.org' username, 'HASH' password, \
        'example.org' domain, 9 quota, 1 active, 'mailcow' authsource, 1 smtp_active, DATE('2000-01-01') password_expiry";
    database.check_recipe(
        "mailcow",
        tables,
        &[
            ("mailbox SET attributes = '{\"imap_access\": \"1\"}'", "imap submission lmtp"),
            ("mailbox SET attributes = '{\"imap_access\": \"0\"}'", "submission lmtp"),
            ("mailbox SET attributes = '{\"force_pw_update\": \"1\"}'", "lmtp"),
            ("mailbox SET active = 2", "lmtp"),
            ("mailbox SET authsource = 'ldap'", "lmtp"),
            ("mailbox SET kind = 'thing'", ""),
            ("tfa SET active = 1", "lmtp"),
            ("domain SET active = 0", ""),
        ],
    );
    database.check_recipe(
        "PostfixAdmin",
        tables,
        &[
            ("mailbox SET smtp_active = 0", "imap lmtp"),
            ("mailbox SET active = 0", ""),
            ("domain SET password_expiry = 9", "lmtp"),
            ("domain SET active = 0", "imap submission"),
        ],
    );
}

#[test]
fn recipes_of_iredmail_and_ispconfig_keep_their_restrictions() {
    let database = MariaDb::start();
    let tables = "CREATE TABLE domain SELECT 'example.org' domain, 1 active, 0 backupmx; \
        CREATE TABLE mailbox (allow_nets text) SELECT 'ann@example.org' username, 'HASH' password, 'example.org' domain, 9 quota, \
        1 active, 1 enableimapsecured, 1 enableimaptls, 1 enablepop3tls, 1 enablesievetls, 1 enablesmtpsecured, 1 enablelmtp, \
        1 enablelda, 1 enabledeliver";
    database.check_recipe(
        "iRedMail with SQL",
        tables,
        &[
            ("mailbox SET enableimaptls = 0", "submission lmtp"),
            ("mailbox SET enabledeliver = 0", "imap submission"),
            ("mailbox SET allow_nets = '192.0.2.1'", "lmtp"),
            ("domain SET backupmx = 1", ""),
        ],
    );
    let tables = "CREATE TABLE mail_domain SELECT 'example.org' domain, 1 server_id, 'y' active; \
        CREATE TABLE mail_user SELECT 'ann@example.org' email, 'ann' login, 'HASH' password, -1 quota, 1 server_id, 'y' postfix, \
        'n' disableimap, 'n' disablesmtp, 'n' disablelmtp, 'n' disabledeliver";
    database.check_recipe(
        "ISPConfig",
        tables,
        &[
            ("mail_user SET disableimap = 'y'", "submission lmtp"),
            ("mail_user SET postfix = 'n'", "imap submission"),
            ("mail_user SET server_id = 2", ""),
            ("mail_domain SET active = 'n'", ""),
        ],
    );
}

#[test]
fn shared_alias_reaches_all_its_users_and_follows_the_database() {
    let mut database = MariaDb::start();
    let query = "\"SELECT username AS user, password, alias AS aliases FROM mailbox WHERE '%u' IN (username, alias)\"";
    database.server.stop();
    database.server.reconfigure(|options| options.set("sql", "query", query));
    database.server.restart();
    shared_aliases::check(&database.server, |aliases| {
        let users = shared_aliases::USERS.into_iter().zip(aliases);
        let rows: Vec<_> =
            users.map(|(user, alias)| format!("('{user}', '{HASH}', NULLIF('{alias}', ''))")).collect();
        database.reset(&format!(
            "CREATE TABLE mailbox (username text, password text, alias text); INSERT INTO mailbox VALUES {}",
            rows.join(", ")
        ));
    });
}

#[test]
fn mail_follows_a_database_through_random_months() {
    let mut database = MariaDb::start();
    for (seed, id_column) in [(1, ", id AS stable_id"), (2, "")] {
        let query = format!(
            "\"SELECT username AS user, password, aliases{id_column} FROM mailbox WHERE username = '%u' OR FIND_IN_SET('%u', aliases)\""
        );
        database.server.stop();
        database.server.reconfigure(|options| options.set("sql", "query", &query));
        database.server.restart();
        months::play(&database.server, seed, !id_column.is_empty(), |people| {
            let Some(people) = people else { return database.reset("DO 0") };
            let row = |person: &testkit::source_month::Person| {
                let aliases = Vec::from_iter(person.aliases.iter().map(String::as_str)).join(",");
                format!(
                    "('{}', '{{PLAIN}}{PASSWORD}', '{aliases}', '{seed}-{}')",
                    person.address, person.number
                )
            };
            database.reset(&format!(
                "CREATE TABLE mailbox (username text, password text, aliases text, id text); INSERT INTO mailbox VALUES {}",
                Vec::from_iter(people.iter().map(row)).join(", ")
            ));
        });
    }
}

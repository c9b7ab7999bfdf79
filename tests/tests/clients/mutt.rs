//! mutt in a terminal, with keystrokes pushed from its configuration.

use cluster_tests::program::ProgramOutput;
use cluster_tests::server::Access;
use cluster_tests::stand_in::Target;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, mail, wait};

struct Mutt {
    scratch: Scratch,
    rules: String,
}

impl Mutt {
    fn new(access: &Access) -> Self {
        let scratch = Scratch::new();
        let cache = scratch.folder("cache");
        let bodies = scratch.folder("bodies");
        let rules = format!(
            "set folder=\"imaps://localhost:{port}/\"\nset spoolfile=\"=INBOX\"\n\
             set imap_user=\"{user}\"\nset imap_pass=\"{password}\"\n\
             set certificate_file=\"{ca}\"\nunset ssl_usesystemcerts\n\
             set header_cache=\"{cache}\"\nset message_cachedir=\"{bodies}\"\n\
             set record=\"\"\nset postponed=\"=Drafts\"\nset sleep_time=0\nset wait_key=no\n\
             set quit=yes\nset delete=yes\nset move=no\nset copy=no\nset mark_old=no\n\
             set confirmappend=no\nset confirmcreate=no\nset use_envelope_from=no\n\
             set pipe_split=yes\nset pipe_decode=no\nset weed=no\nset imap_qresync=yes\n",
            port = access.imaps.port(),
            user = access.user,
            password = access.password,
            ca = access.certificates.ca.display(),
            cache = cache.display(),
            bodies = bodies.display(),
        );
        Self { scratch, rules }
    }

    /// Runs mutt in a terminal with these keystrokes, which must end by quitting.
    fn press(&self, keys: &str) -> ProgramOutput {
        self.run("mutt", keys)
    }

    fn run(&self, command: &str, keys: &str) -> ProgramOutput {
        let rules = format!("{}push \"{keys}\"\n", self.rules);
        let rules = self.scratch.file("muttrc", rules);
        let ended = Program::new("script")
            .home(self.scratch.path())
            .variable("TERM", "xterm")
            .arguments(["--quiet", "--return", "--command"])
            .arguments([format!("stty cols 120 rows 40; {command} -n -F {}", rules.display())])
            .arguments(["/dev/null"])
            .run();
        assert!(ended.status.success(), "{ended}");
        ended
    }

    /// Returns the subjects of the messages piped to `file`, in index order.
    fn piped(&self, file: &str) -> Vec<String> {
        let piped = std::fs::read_to_string(self.scratch.join(file)).unwrap_or_default();
        let subjects = piped.lines().filter_map(|line| line.strip_prefix("Subject: "));
        subjects.map(str::to_owned).collect()
    }
}

fn filled(subjects: &[&str]) -> (Target, Imap) {
    let target = Target::start();
    let mut client = Imap::login(target.access());
    for subject in subjects {
        client.append_to_inbox(&mail::message(subject, "read me"));
    }
    (target, client)
}

fn subjects(client: &mut Imap, mailbox: &str) -> Vec<String> {
    let dump = client.dump(mailbox);
    dump.iter().filter_map(|message| mail::header(&message.body, "Subject")).collect()
}

#[test]
fn shows_the_index_and_reads_messages() {
    let (target, mut client) = filled(&["Apples", "Pears"]);
    let mutt = Mutt::new(target.access());
    let ended = mutt.press("<tag-pattern>~A<enter><tag-prefix><pipe-message>cat >> read<enter><first-entry><display-message><exit><quit>");
    let screen = ended.text();
    assert!(screen.contains("Apples") && screen.contains("Pears"), "{ended}");
    assert_eq!(mutt.piped("read"), ["Apples", "Pears"], "{ended}");
    client.ok("SELECT INBOX");
    assert_eq!(client.ok("SEARCH SEEN").found(), [1]);
}

#[test]
fn copies_saves_and_deletes() {
    let (target, mut client) = filled(&["Copy", "Save", "Delete", "Stay"]);
    let mutt = Mutt::new(target.access());
    mutt.press(
        "<search>Copy<enter><copy-message>=Copies<enter>\
         <search>Save<enter><save-message>=Saved<enter>\
         <delete-pattern>Delete<enter><sync-mailbox><quit>",
    );
    assert_eq!(subjects(&mut client, "Copies"), ["Copy"]);
    assert_eq!(subjects(&mut client, "Saved"), ["Save"]);
    assert_eq!(subjects(&mut client, "INBOX"), ["Copy", "Stay"]);
}

#[test]
fn flags_persist() {
    let (target, mut client) = filled(&["One", "Two"]);
    let mutt = Mutt::new(target.access());
    mutt.press("<tag-pattern>One<enter><tag-prefix><flag-message><sync-mailbox><quit>");
    let flagged = |client: &mut Imap| client.ok("SEARCH FLAGGED").found();
    client.ok("SELECT INBOX");
    assert_eq!(flagged(&mut client), [1]);
    mutt.press("<tag-pattern>~F<enter><tag-prefix><flag-message><sync-mailbox><quit>");
    client.ok("NOOP");
    assert_eq!(flagged(&mut client), [] as [u64; 0]);
}

#[test]
fn header_cache_tracks_mailbox_changes() {
    let (target, mut client) = filled(&["One", "Two", "Three"]);
    let mutt = Mutt::new(target.access());
    let read =
        |file: &str| format!("<tag-pattern>~A<enter><tag-prefix><pipe-message>cat >> {file}<enter><quit>");
    mutt.press(&read("first"));
    assert_eq!(mutt.piped("first"), ["One", "Two", "Three"]);
    client.ok("SELECT INBOX");
    client.ok("STORE 2 +FLAGS.SILENT (\\Deleted)");
    client.ok("EXPUNGE");
    client.append_to_inbox(&mail::message("Four", "read me"));
    mutt.press(&read("second"));
    assert_eq!(mutt.piped("second"), ["One", "Three", "Four"]);
}

#[test]
fn logs_in_with_scram() {
    let (target, _client) = filled(&["Apples"]);
    let mut mutt = Mutt::new(target.access());
    mutt.rules.push_str("set imap_authenticators=\"scram-sha-256\"\n");
    mutt.press("<pipe-message>cat >> read<enter><quit>");
    assert_eq!(mutt.piped("read"), ["Apples"]);
}

#[test]
fn creates_mailboxes() {
    let (target, mut client) = filled(&["One"]);
    let mutt = Mutt::new(target.access());
    mutt.press("<change-folder>?<create-mailbox>Letters<enter><exit><quit>");
    assert_eq!(client.count("Letters"), 0);
}

/// "correct horse", hashed by another server.
const IMPORTED_HASH: &str = "$6$facteurtest$\
    jeQQjeqSehORVHqakGUNNdsdq8kvo9Xb/o0WYTypYQbKrG2/PhBp6ZH4/XHo44Apj1jv2vqtDmCFrr.BXLJM/.";

/// mutt prefers SCRAM and has no fallback if it fails, and SCRAM cannot use such a hash.
#[test]
fn logs_in_with_an_imported_hash() {
    let server = Server::start();
    let access = server.access();
    Imap::login(access).append_to_inbox(&mail::message("Apples", "read me"));
    let import = ["account", "passwd", &access.user, "--hash", IMPORTED_HASH];
    let ended = server.administer(&import, "");
    assert!(ended.text().contains("`announce_scram = true`"), "{ended}");
    cluster_tests::wait::until("SCRAM to be withdrawn", || {
        let offered = Imap::connect(access).ok()?.ok("CAPABILITY").lines().concat();
        (!offered.contains("SCRAM")).then_some(())
    });
    let ended = Mutt::new(access).press("<quit>");
    assert!(ended.text().contains("Apples"), "{ended}");
}

#[test]
fn neomutt_opens_names_with_dots_at_a_courier_style_site() {
    let server =
        Server::start_with(ServerOptions::default().set("imap", "personal_prefix", "\"INBOX.\"").set(
            "imap",
            "hierarchy_separator",
            "\".\"",
        ));
    let access = server.access();
    let mut owner = Imap::login_as(access, &access.other_user);
    // With U+2024, as a client of an earlier version has stored it.
    owner.ok("CREATE INBOX.v1&ICQ-2");
    owner.append_all("INBOX.v1&ICQ-2", &[mail::message("Shared", "text")]);
    owner.ok(format!("SETACL INBOX.v1&ICQ-2 {} lrs", access.user));
    let mut client = Imap::login(access);
    client.ok("ENABLE UTF8=ACCEPT");
    // The owner's group tells the user's group of a grant after SETACL has ended.
    let name = wait::until("the shared mailbox", || {
        let listed = client.ok("LIST \"\" Other*2").lines().concat();
        listed.rsplit('"').nth(1).map(str::to_owned)
    });
    let mutt = Mutt::new(access);
    let command = format!("neomutt -f 'imaps://localhost:{}/{name}'", access.imaps.port());
    let ended = mutt.run(&command, "<pipe-message>cat >> read<enter><quit>");
    assert_eq!(mutt.piped("read"), ["Shared"], "{ended}");
}

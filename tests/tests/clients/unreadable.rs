//! Synchronising clients and an unreadable message between readable ones: they get it once it returns, and get past it if it is lost.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cluster_tests::mbsync::Mbsync;
use cluster_tests::server::Access;
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, mail, wait};

use crate::fetchmail::Fetchmail;

/// So many that the message is not in the log, from which a restart would store it again.
const LINES: usize = 20_000;

/// A server whose second message of three is only in the bucket and the backup.
struct Site {
    server: Server,
    scratch: Scratch,
}

/// One of each client, with its own store.
struct Clients {
    mbsync: Mbsync,
    fetchmail: Fetchmail,
    offlineimap: Scratch,
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten();
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

impl Site {
    fn new() -> Self {
        let scratch = Scratch::new();
        let options = ServerOptions::default()
            .set("backup", "destination", &format!("{:?}", scratch.join("backup")))
            .set("offload", "destination", &format!("{:?}", scratch.folder("old")))
            .set("offload", "pack_bytes_min", "\"1B\"")
            .set("storage", "groups", "1");
        let mut server = Server::start_with(options);
        server.admin_ok(&["backup"]);
        let mut client = Imap::login(server.access());
        let old =
            String::from_utf8(mail::message("Two", &"A line of old mail\r\n".repeat(LINES))).expect("text");
        client.append_to_inbox(&mail::message("One", "new"));
        client.ok(format!("APPEND INBOX \"01-Jan-2020 00:00:00 +0000\" {{{}+}}\r\n{old}", old.len()));
        client.append_to_inbox(&mail::message("Three", "new"));
        wait::until("the message to be offloaded", || {
            let ended = server.administer(&["offload", "run"], "");
            ended.text().starts_with("Offloaded 1 message").then_some(())
        });
        client.ok("SELECT INBOX");
        client.ok("SEARCH BODY new");
        wait::until("the full-text index", || {
            let shown = server.admin_ok(&["group", "show-text-index", "1", "--output", "json"]);
            let shown: serde_json::Value = serde_json::from_str(&shown).ok()?;
            (shown[0]["messages"] == 3).then_some(())
        });
        // A node that is close to its reserve does not wait for the sweep.
        let free = Program::new("df")
            .arguments(["--output=avail", "--block-size=1M"])
            .arguments([server.data()])
            .succeed();
        let free: u64 = free.split_whitespace().last().and_then(|free| free.parse().ok()).expect("a size");
        for (reserve, is_short) in [(free * 3 / 4, true), (16, false)] {
            server.stop();
            server
                .reconfigure(|options| options.set("storage", "reserve_bytes", &format!("\"{reserve}MiB\"")));
            server.set_clock_ahead(Duration::from_mins(1));
            server.restart();
            wait::until("the local copy to be removed", || {
                (!is_short || server.output().contains("removed local copies of offloaded mail"))
                    .then_some(())
            });
        }
        Self { server, scratch }
    }

    fn objects(&self) -> Vec<PathBuf> {
        files(&self.scratch.join("old"))
    }
}

impl Clients {
    fn new(access: &Access) -> Self {
        let offlineimap = Scratch::new();
        let rules = format!(
            "[general]\naccounts = all\nmetadata = {home}/state\nui = basic\nsocktimeout = 20\n\
             [Account all]\nlocalrepository = near\nremoterepository = far\n\
             [Repository near]\ntype = Maildir\nlocalfolders = {home}/near\n\
             [Repository far]\ntype = IMAP\nremotehost = localhost\nremoteport = {}\nremoteuser = {}\nremotepass = {}\n\
             ssl = yes\nsslcacertfile = {}\n",
            access.imaps.port(),
            access.user,
            access.password,
            access.certificates.ca.display(),
            home = offlineimap.path().display(),
        );
        drop(offlineimap.file("rules", rules));
        Self {
            mbsync: Mbsync::new(access),
            fetchmail: Fetchmail::new(access, ("IMAP", access.imaps.port()), "keep"),
            offlineimap,
        }
    }

    /// Runs each, and returns the subjects that it has then.
    fn run(&self) -> [Vec<String>; 3] {
        let home = self.offlineimap.path();
        self.mbsync.command().run();
        Program::new("offlineimap").home(home).arguments(["-o", "-f", "INBOX", "-c", "rules"]).run();
        self.fetchmail.run();
        let subject = |file| mail::header(&fs::read(file).expect("a message"), "Subject");
        let offline = files(&home.join("near")).into_iter().filter_map(subject).collect();
        let mut all = [self.mbsync.subjects("INBOX"), offline, self.fetchmail.taken()];
        all.iter_mut().for_each(|subjects| subjects.sort());
        all
    }
}

#[test]
fn clients_get_the_message_once_the_bucket_is_refilled() {
    let site = Site::new();
    let clients = Clients::new(site.server.access());
    site.objects().iter().for_each(|object| fs::remove_file(object).expect("removed"));
    for _ in 0..2 {
        let [mbsync, offlineimap, _] = clients.run();
        assert_eq!(mbsync, ["One"]);
        assert!(
            offlineimap.contains(&"One".to_owned()) && !offlineimap.contains(&"Two".to_owned()),
            "{offlineimap:?}"
        );
    }
    site.server.admin_ok(&["offload", "resume", "--force", "--yes"]);
    for mut subjects in clients.run() {
        // fetchmail has handed the header to its MDA in each attempt.
        subjects.dedup();
        assert_eq!(subjects, ["One", "Three", "Two"]);
    }
    assert_eq!(clients.fetchmail.text().matches("A line of old mail").count(), LINES);
}

#[test]
fn clients_get_past_a_lost_message() {
    let site = Site::new();
    let packs = site.objects().into_iter().filter(|file| !file.ends_with("claim"));
    packs.for_each(|object| fs::remove_file(object).expect("removed"));
    let mut saved = files(&site.scratch.join("backup"));
    saved.retain(|file| file.to_string_lossy().contains("/packs/"));
    saved.sort_by_key(|file| fs::metadata(file).and_then(|file| file.modified()).expect("a time"));
    // The first one has the account's rows.
    saved[1..].iter().for_each(|file| fs::remove_file(file).expect("removed"));
    let clients = Clients::new(site.server.access());
    let [mbsync, offlineimap, fetchmail] = clients.run();
    assert_eq!([mbsync, offlineimap], [["One", "Three"]; 2]);
    assert_eq!(fetchmail, ["One", "Three", "Two"]);
    assert_eq!(clients.fetchmail.run().status.code(), Some(1), "there is no new mail");
    let mut client = Imap::login(site.server.access());
    client.ok("SELECT INBOX");
    let refused = client.run("FETCH 1:3 BODY[]").expect("a tagged response");
    assert!(format!("{refused:?}").contains("CORRUPTION"), "{refused:?}");
}

#[test]
fn the_full_text_index_answers_without_the_bucket() {
    let site = Site::new();
    site.objects().iter().for_each(|object| fs::remove_file(object).expect("removed"));
    let mut client = Imap::login(site.server.access());
    client.ok("SELECT INBOX");
    assert_eq!(client.ok("SEARCH BODY new").lines()[0], "SEARCH 1 3");
    assert!(client.run("FETCH 2 BODY[]").is_err(), "the message is readable");
}

//! getmail: fetching with and without deletion, and IDLE. The IMAP script is in `tests/scripts`; POP3 needs none.

use std::path::Path;

use cluster_tests::server::Access;
use cluster_tests::services::Services;
use cluster_tests::stand_in::Target;
use cluster_tests::{Imap, Program, Scratch, binary};

use crate::retrieval::{append_to_inbox, taken};
use crate::script;

#[test]
fn fetches_deletes_and_idles() {
    let target = Target::start();
    script::python("getmail_tour.py", target.access());
}

/// Fetches over POP3, first keeping and then deleting mail.
pub fn fetches_mail(access: &Access, services: Services) {
    let scratch = Scratch::new();
    let file = scratch.join("taken");
    let getmail = |option: &str| {
        let _rules = scratch.file("getmailrc", rules(access, services, &file, option));
        Program::new("/usr/bin/python3")
            .arguments([binary::repository().join("tests/scripts/getmail_launcher.py")])
            .home(scratch.path())
            .arguments(["--getmaildir".as_ref(), scratch.path()])
            .succeed();
        taken(&file)
    };
    append_to_inbox(access, &["One", "Two"]);
    assert_eq!(getmail("read_all = false"), ["One", "Two"]);
    append_to_inbox(access, &["Three"]);
    assert_eq!(getmail("read_all = false"), ["One", "Two", "Three"]);
    assert_eq!(getmail("delete = true"), ["One", "Two", "Three", "One", "Two", "Three"]);
    assert_eq!(Imap::login(access).count("INBOX"), 0);
}

#[test]
fn fetches_then_deletes_over_pop3() {
    let (server, services) = Services::start();
    fetches_mail(server.access(), services);
}

fn rules(access: &Access, services: Services, taken: &Path, option: &str) -> String {
    format!(
        "[retriever]\ntype = SimplePOP3SSLRetriever\nserver = localhost\nport = {port}\nusername = {user}\n\
         password = {password}\nca_certs = {ca}\n\
         [destination]\ntype = MDA_external\npath = /usr/bin/tee\narguments = (\"--append\", \"{taken}\")\n\
         allow_root_commands = true\n\
         [options]\n{option}\n",
        port = services.pop3s.port(),
        user = access.user,
        password = access.password,
        ca = access.certificates.ca.display(),
        taken = taken.display(),
    )
}

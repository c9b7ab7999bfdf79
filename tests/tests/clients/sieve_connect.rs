//! sieve-connect: a command-line ManageSieve client.

use cluster_tests::lmtp::deliver;
use cluster_tests::program::ProgramOutput;
use cluster_tests::server::Access;
use cluster_tests::services::Services;
use cluster_tests::{Imap, Program, Scratch, mail};

const SCRIPT: &str = "require [\"fileinto\", \"mailbox\"];\r\n# rule:[Lists]\r\n\
    if header :contains \"subject\" \"rust\"\r\n{\r\n\tfileinto :create \"Lists\";\r\n}\r\n";

/// Runs commands, one per line. File names are relative to `home`.
fn run(access: &Access, services: Services, home: &Scratch, commands: &str) -> ProgramOutput {
    let commands = home.file("commands", commands);
    Program::new("sieve-connect")
        .home(home.path())
        .arguments(["-4", "--nosrv", "--server", "localhost"])
        .arguments(["--port", &services.managesieve.port().to_string()])
        .arguments(["--user", &access.user, "--passwordfd", "0"])
        .arguments(["--tlscafile".as_ref(), access.certificates.ca.as_os_str()])
        .arguments(["--exec".as_ref(), commands.as_os_str()])
        .input(access.password.as_str())
        .run()
}

/// Uploads a script and checks that it filters the next message.
pub fn writes_scripts(access: &Access, services: Services) {
    let home = Scratch::new();
    let _lists = home.file("lists", SCRIPT);
    let _keep = home.file("keep", "keep;\n");
    let commands = "upload lists \"Summer rules\"\nactivate \"Summer rules\"\ncheckscript keep\nupload keep\nlist\n\
                    download \"Summer rules\" back\n";
    let ended = run(access, services, &home, commands);
    assert!(ended.status.success(), "{ended}");
    assert_eq!(ended.text().trim_end(), "\"Summer rules\" ACTIVE\n\"keep\"");
    let back = std::fs::read_to_string(home.join("back")).expect("a script");
    assert_eq!(back, SCRIPT);

    let message = mail::message("This week in rust", "text");
    let replies = deliver(access.lmtp, std::slice::from_ref(&access.user), &message);
    assert!(replies.expect("a reply").concat().starts_with("250 "));
    assert_eq!(Imap::login(access).count("Lists"), 1);

    let ended = run(access, services, &home, "deactivate\ndelete \"Summer rules\"\nlist\n");
    assert!(ended.status.success(), "{ended}");
    assert_eq!(ended.text().trim_end(), "\"keep\"");
}

#[test]
fn uploaded_script_filters_mail() {
    let (server, services) = Services::start();
    writes_scripts(server.access(), services);
}

#[test]
fn reports_positions_of_script_errors() {
    let (server, services) = Services::start();
    let home = Scratch::new();
    let _mine = home.file("mine", "require \"fileinto\";\nfileinto;\nnonsense;\n");
    let ended = run(server.access(), services, &home, "upload mine\nlist\n");
    assert_eq!(ended.status.code(), Some(1), "{ended}");
    for line in ["mine: line 2: column ", "mine: line 3: column "] {
        assert!(ended.errors.contains(line), "{ended}");
    }
    assert_eq!(ended.text().trim(), "", "nothing is stored");
}

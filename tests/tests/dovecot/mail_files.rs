//! Import of mbox files and Maildirs written by real programs, and exports that they can read.

use std::fs;
use std::path::Path;

use cluster_tests::{Imap, Program, Scratch, Server};

const NOBODY: u32 = 65534;
/// The first has body lines that look like separators.
const MESSAGES: [&str; 2] = [
    "From: a@example.org\nSubject: one\n\nFrom here on\n\nFrom b@example.org Mon Mar  2 11:00:00 2026\nFrom: b\nTo: c\n\nend\n",
    "From: a@example.org\nSubject: two\n\nsecond\n",
];

/// Runs `doveadm` on files, without a server. It refuses to access mail as root.
fn doveadm(home: &Path, location: &str, arguments: &[&str], input: &str) -> String {
    let mut settings =
        format!("mail_location = {location}\nssl = no\nlog_path = /dev/stderr\nstats_writer_socket_path =\n");
    if rustix::process::geteuid().is_root() {
        settings += &format!("mail_uid = {NOBODY}\nmail_gid = {NOBODY}\n");
        let owner = format!("{NOBODY}:{NOBODY}");
        Program::new("chown").arguments(["-R".as_ref(), owner.as_ref(), home.as_os_str()]).succeed();
    }
    let config = home.join("dovecot.conf");
    fs::write(&config, settings).expect("written");
    let program = Program::new("doveadm").home(home).variable("USER", "nobody");
    program.arguments(["-c".as_ref(), config.as_os_str()]).arguments(arguments).input(input).succeed()
}

/// Has each program write both messages to a mailbox named after it. Those that store flags mark the first as seen and
/// flagged.
fn write_with_each_program(scratch: &Scratch, format: &str) {
    let (root, home) = (scratch.folder(format), scratch.folder(&format!("{format}-home")));
    let (root, is_mbox) = (root.display(), format == "mbox");
    let rules =
        scratch.file("procmailrc", format!(":0\n{root}/procmail{}\n", if is_mbox { "" } else { "/" }));
    let location = format!("{format}:{}/mail:LAYOUT=fs", home.display());
    let class = if is_mbox { "mbox" } else { "Maildir" };
    doveadm(&home, &location, &["mailbox", "create", "dovecot"], "");
    for (number, message) in MESSAGES.iter().enumerate() {
        let procmail = Program::new("procmail").arguments(["-f", "a@example.org", "-m"]).arguments([&rules]);
        procmail.input(format!("{message}{}", if is_mbox { "\n" } else { "" })).succeed();
        doveadm(&home, &location, &["save", "-m", "dovecot"], message);
        let flags = if number == 0 { "FS" } else { "" };
        let script = format!(
            "import mailbox, sys\nmessage = mailbox.MaildirMessage(sys.stdin.read())\nmessage.set_flags('{flags}')\nmessage.set_subdir('cur')\n\
             mailbox.{class}('{root}/python').add(mailbox.{class}Message(message))"
        );
        Program::new("python3").arguments(["-c", &script]).input(*message).succeed();
    }
    doveadm(
        &home,
        &location,
        &["flags", "add", "\\Seen \\Flagged $Work", "mailbox", "dovecot", "uid", "1"],
        "",
    );
    fs::rename(home.join("mail/dovecot"), format!("{root}/dovecot")).expect("moved");
    let keys = format!("<tag-pattern>~A<enter><tag-prefix><copy-message>{root}/mutt<enter><exit>");
    let rules = format!(
        "set folder={root} mbox_type={format} confirmcreate=no confirmappend=no sleep_time=0\npush \"{keys}\"\n"
    );
    let rules = scratch.file("muttrc", rules);
    let source = scratch.folder("source/cur");
    fs::write(source.join("1.x:2,FS"), MESSAGES[0]).expect("written");
    fs::write(source.join("2.x:2,"), MESSAGES[1]).expect("written");
    let _empty = (scratch.folder("source/new"), scratch.folder("source/tmp"));
    let mutt = format!("mutt -n -F {} -R -f {}", rules.display(), scratch.join("source").display());
    let terminal = Program::new("script").home(scratch.path()).variable("TERM", "xterm");
    terminal.arguments(["--quiet", "--return", "--command", &mutt, "/dev/null"]).succeed();
}

fn run(server: &Server, scratch: &Scratch, arguments: &[&str]) {
    let state = scratch.join("state");
    server.admin_ok(&[arguments, &["--state", &state.to_string_lossy()]].concat());
}

#[test]
fn files_of_mutt_procmail_dovecot_and_python_are_imported() {
    let (server, scratch) = (Server::start(), Scratch::new());
    for format in ["mbox", "maildir"] {
        write_with_each_program(&scratch, format);
        let from = format!("{format}:{}", scratch.join(format).display());
        run(&server, &scratch, &["import", &server.access().user, "--from", &from, "--into", format]);
        let mut client = Imap::login(server.access());
        let marked = "\\Flagged \\Seen";
        for (program, flags) in
            [("procmail", ""), ("mutt", marked), ("python", marked), ("dovecot", "$Work \\Flagged \\Seen")]
        {
            let found = client.dump(&format!("{format}/{program}")).into_iter();
            let mut found =
                Vec::from_iter(found.map(|one| {
                    (String::from_utf8_lossy(&one.body).replace("\r\n", "\n"), one.flags.join(" "))
                }));
            found.sort();
            // mutt also adds this field to Maildir files, where every server treats it as part of the message.
            let stored = |message: &str| match message.split_once("\n\n") {
                Some((header, body)) if (format, program) == ("maildir", "mutt") => {
                    format!("{header}\nContent-Length: {}\n\n{body}", body.len())
                }
                Some(_) | None => message.to_owned(),
            };
            let expected = [(stored(MESSAGES[0]), flags.to_owned()), (stored(MESSAGES[1]), String::new())];
            assert_eq!(found, expected, "{format} of {program}");
        }
    }
}

#[test]
fn dovecot_reads_an_export_with_its_uids_and_flags() {
    let (server, scratch) = (Server::start(), Scratch::new());
    let mut client = Imap::login(server.access());
    client.ok("CREATE Work");
    let messages = ["Subject: gone\n\nx\n", "Subject: own status\nX-Status: D\n\nx\n", MESSAGES[0]];
    client.append_all("Work", &messages.map(|message| message.replace('\n', "\r\n").into_bytes()));
    for command in ["SELECT Work", "STORE 3 FLAGS (\\Seen $Work)", "STORE 1 FLAGS (\\Deleted)", "EXPUNGE"] {
        client.ok(command);
    }
    for format in ["mbox", "maildir"] {
        let home = scratch.folder(format);
        let location = format!("{format}:{}/mail", home.display());
        run(&server, &scratch, &["export", &server.access().user, "--to", &location]);
        let fetched = doveadm(&home, &location, &["-f", "flow", "fetch", "uid flags", "mailbox", "Work"], "");
        let fetched = fetched.replace("\\Recent", "");
        assert_eq!(
            Vec::from_iter(fetched.split_whitespace()).join(" "),
            "uid=2 flags= uid=3 flags=\\Seen $Work",
            "{format}"
        );
        // The files that Dovecot adds when it opens the export do not prevent importing it.
        let other = &server.access().other_user;
        run(&server, &scratch, &["import", other, "--from", &location, "--into", format]);
        let imported = Imap::login_as(server.access(), other).dump(&format!("{format}/Work"));
        assert_eq!(imported, client.dump("Work"), "{format}");
    }
}

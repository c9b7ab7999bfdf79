//! Horde's IMAP library and Jakarta Mail, which send searches that the grammar does not allow.

use cluster_tests::{Program, Server, ServerOptions};

use crate::script;

fn start(hidden: &str) -> Server {
    let options = ServerOptions::default().set("imap", "plaintext_on_loopback", "true");
    Server::start_with(options.set("imap", "hide_capabilities", hidden))
}

#[test]
fn horde_threads_searches_and_resumes() {
    script::run(Program::new("php"), "horde.php", start("[]").access());
}

#[test]
fn jakarta_mail_searches_beyond_ascii() {
    let jars = "/usr/share/java/jakarta-mail.jar:/usr/share/java/jakarta-activation.jar";
    for hidden in ["[]", "[\"UTF8=ACCEPT\"]"] {
        let java = Program::new("java").arguments(["-cp", jars]);
        script::run(java, "Jakarta.java", start(hidden).access());
    }
}

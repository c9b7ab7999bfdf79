//! The password prompt on a terminal.

use cluster_tests::{Imap, Program, Server, binary};

/// Runs a command on a pseudo-terminal and answers its prompts. Prints its exit code, or its negated signal, whether the
/// terminal still echoes, and whether the password was shown.
const DRIVER: &str = r#"
import os, pty, sys, termios, time
pid, terminal = pty.fork()
if pid == 0:
    os.execv(sys.argv[2], sys.argv[2:])
shown = b""
for count, keys in enumerate(sys.argv[1].split("|"), 1):
    while shown.count(b"New password") < count:
        shown += os.read(terminal, 1024)
    while termios.tcgetattr(terminal)[3] & termios.ECHO:
        time.sleep(0.01)
    os.write(terminal, keys.encode())
code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
print(code, bool(termios.tcgetattr(terminal)[3] & termios.ECHO), b"horse" in shown)
"#;

#[test]
fn prompt_hides_the_password_and_restores_echo_after_ctrl_c() {
    let server = Server::start();
    let typing = |keys: &str| {
        Program::new("python3")
            .arguments(["-c", DRIVER, keys])
            .arguments([binary::path()])
            .arguments(["account", "add", "new@example.org", "--data-dir"])
            .arguments([server.data()])
            .succeed()
    };
    assert_eq!(typing("correct\x03"), "-2 True False\n");
    assert_eq!(typing("correct horse\n|\x03"), "-2 True False\n");
    assert_eq!(typing("correct horse\n|correct horse\n"), "0 True False\n");
    drop(Imap::login_as(server.access(), "new@example.org"));
}

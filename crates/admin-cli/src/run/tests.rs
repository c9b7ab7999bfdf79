//! Snapshot tests of commands, with their full output and exit codes, in `cases/`.
//!
//! The topology and the backups are fakes, because their cases need silent nodes, a full disk and damaged files at once.

mod case;
mod fake_backups;
mod fake_cluster;
mod layout;
mod node;

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::time::Duration;

use clap::CommandFactory;
use mailstore::account::QuotaLimits;
use mailstore::address::Address;
use mailstore::command::MailboxCommand;
use mailstore::ports::{AccountSelector, Administration};
use simulation::log_in;

use self::case::{Case, Program, ScriptedPrompt, cases, parsed, run_case};
use self::fake_backups::FakeBackups;
use self::fake_cluster::FakeCluster;
use self::node::{DEMO, Node, append, delete_mailbox, expunge, mailbox, message};
use super::{execute, report, run};
use crate::cluster_service::{ClusterService, Services};
use crate::completions::{CompletionsArguments, write_completions};
use crate::console::Console;
use crate::error::Exit;

fn services<'a>(administration: &'a dyn Administration, cluster: &'a FakeCluster) -> Services<'a> {
    Services { administration, cluster, backups: &FakeBackups }
}

async fn check(node: &Node, name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/run/cases/{name}.txt"));
    let expected = std::fs::read_to_string(&path).expect("the cases");
    let (router, cluster) = (node.world.router(), FakeCluster::default());
    let mut texts = Vec::new();
    for case in cases(&expected) {
        texts.push(run_case(&case, services(&router, &cluster)).await);
    }
    let actual = texts.join("\n");
    if std::env::var_os("BLESS").is_some() {
        std::fs::write(&path, &actual).expect("writable");
    } else {
        assert_eq!(actual, expected, "{name}");
    }
}

/// Checks each file against its own node, which has the demo account.
macro_rules! with_demo_account {
    ($($name:ident),*) => {$(
        #[tokio::test(start_paused = true)]
        async fn $name() {
            let (node, _session) = Node::with_demo().await;
            check(&node, stringify!($name)).await;
        }
    )*};
}

mod commands {
    use super::{Node, check};

    with_demo_account!(
        acl,
        alias,
        backup,
        cluster,
        doctor,
        domain,
        forwarding,
        layout,
        login,
        node,
        passthrough,
        portal,
        quorum,
        quota,
        slots,
        team,
        text_index,
        token
    );
}

/// A node looks members up only while its tasks run.
#[tokio::test(start_paused = true)]
async fn members() {
    let (node, _session) = Node::with_demo().await;
    let cases = async {
        tokio::task::yield_now().await;
        check(&node, "member").await;
    };
    node.world.with_maintenance(Box::pin(cases)).await;
}

#[tokio::test(start_paused = true)]
async fn accounts() {
    let node = Node::empty().await;
    check(&node, "account").await;
    let router = node.world.router();
    for (user, password) in [("second.person@example.org", "typed twice"), ("third@example.org", "imported")]
    {
        let login = log_in(&router, user, password).await.expect("a response");
        assert!(login.is_ok(), "{user}");
    }
}

#[tokio::test(start_paused = true)]
async fn late_restore_says_that_the_retention_is_over() {
    let node = Node::empty().await;
    node.add_account(DEMO).await;
    let (router, cluster) = (node.world.router(), FakeCluster::default());
    let remove = Case::typed("account remove demo@example.org --keep 1s --yes", &[]);
    run_case(&remove, services(&router, &cluster)).await;
    tokio::time::advance(Duration::from_secs(2)).await;
    let restore = Case::typed("account restore demo@example.org", &[]);
    let text = run_case(&restore, services(&router, &cluster)).await;
    assert!(text.contains("! facteur: the retention period of demo@example.org is over"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn accounts_from_file() {
    let node = Node::empty().await;
    check(&node, "account_file").await;
    let router = node.world.router();
    for (user, password, is_accepted) in [
        ("eve@example.org", "long and unguessed", true),
        ("star@example.org", "*", false),
        ("null@example.org", "NULL", false),
        ("bang@example.org", "!{PLAIN}secret", false),
    ] {
        let login = log_in(&router, user, password).await.expect("a response");
        assert_eq!(login.is_ok(), is_accepted, "{user}");
    }
}

#[tokio::test(start_paused = true)]
async fn outage() {
    let mut node = Node::empty().await;
    node.world.kill("node-1").await;
    check(&node, "outage").await;
}

#[tokio::test(start_paused = true)]
async fn mailboxes() {
    let (node, mut session) = Node::with_demo().await;
    let name = mailbox("löngst/weg");
    let subscribed = session.mailbox(MailboxCommand::Subscribe { name, subscribed: true }).await;
    subscribed.expect("subscribed");
    check(&node, "mailbox").await;
}

#[tokio::test(start_paused = true)]
async fn deleted_mail() {
    let (node, mut session) = Node::with_demo().await;
    append(&mut session, "Drafts", &message("ada@example.net", "Old"), 1000).await;
    expunge(&mut session, "Drafts").await;
    tokio::time::advance(Duration::from_hours(3)).await;
    let mut session = node.session(DEMO).await;
    let invoice = message("Jörg <joerg@example.org>", "Rechnung");
    append(&mut session, "Lists/rust", &invoice, 1).await;
    delete_mailbox(&mut session, "Lists/rust").await;
    let escapes = message("eve@example.org", "=?utf-8?q?=1B[2J=09red=0D=0Aalert?=");
    append(&mut session, "Sent", &escapes, 1).await;
    append(&mut session, "Sent", &message("ada@example.net", "Spam"), 1).await;
    expunge(&mut session, "Sent").await;
    let (router, cluster) = (node.world.router(), FakeCluster::default());
    let all = Case::typed("undelete list demo@example.org", &[]);
    let text = run_case(&all, services(&router, &cluster)).await;
    let shown = text.matches("@example.").count() - 1;
    let note = format!("! not shown: {} messages deleted earlier", 1003 - shown);
    assert!(text.contains(&note), "{text}");
    check(&node, "undelete").await;
}

#[tokio::test(start_paused = true)]
async fn transfers() {
    let (node, mut session) = Node::with_demo().await;
    // One transfer moves at most 1000 messages.
    for _ in 0..2 {
        append(&mut session, "Lists", &message("ada@example.net", "News"), 600).await;
    }
    for (address, messages) in
        [("ada@example.org", None), ("full@example.org", Some(0)), ("small@example.org", Some(1100))]
    {
        node.add_account(address).await;
        let account = AccountSelector::Address(Address::parse(address).expect("an address"));
        let limits = QuotaLimits { messages, ..QuotaLimits::default() };
        let changed = node.world.router().account_set_limits(&account, limits.into()).await;
        changed.expect("limits");
    }
    Box::pin(node.world.with_maintenance(check(&node, "transfer"))).await;
}

#[tokio::test(start_paused = true)]
async fn sessions_and_status() {
    let (node, _first) = Node::with_demo().await;
    let _second = node.session(DEMO).await;
    check(&node, "session").await;
}

#[tokio::test(start_paused = true)]
async fn user_scripts() {
    let (node, _session) = Node::with_demo().await;
    node.activate("Urlaub", "keep;").await;
    node.activate("main", "require \"include\";\ninclude \"lists\";\n").await;
    node.deliver("News").await;
    check(&node, "sieve").await;
}

#[tokio::test(start_paused = true)]
async fn outgoing_queue() {
    let (node, _session) = Node::with_demo().await;
    node.activate("main", "redirect \"eve@example.com\";").await;
    node.deliver("Deferred").await;
    node.world.with_maintenance(node.first_deferral()).await;
    node.activate("main", "redirect \"joe@example.net\";").await;
    node.deliver("Waiting").await;
    check(&node, "queue").await;
}

async fn run_on(cluster: &FakeCluster, command: &str) -> String {
    let (node, case) = (Node::empty().await, Case::typed(command, &[]));
    run_case(&case, services(&node.world.router(), cluster)).await
}

#[tokio::test(start_paused = true)]
async fn leadership_transfer_that_does_not_last_fails() {
    let mut cluster = FakeCluster::default();
    run_on(&cluster, "layout apply --yes").await;
    cluster.ignores_transfers = true;
    let text = run_on(&cluster, "group transfer-leader 1 --to node-4").await;
    assert!(
        text.contains("node-4 did not become the leader of group 1") && text.ends_with("[75]\n"),
        "{text}"
    );
}

#[tokio::test(start_paused = true)]
async fn right_to_left_override_in_a_name_is_escaped() {
    let (node, _session) = Node::with_demo().await;
    let (router, cluster) = (node.world.router(), FakeCluster::default());
    let mut text = String::new();
    for command in ["add @ NAME", "add @ NAME", "list @", "list @ -o json"] {
        let command = command.replace('@', DEMO).replace("NAME", "a\u{202e}b");
        let case = cases(&format!("$ account app-password {command}")).remove(0);
        text += &run_case(&case, services(&router, &cluster)).await;
    }
    // In the error of the repetition, the table and the JSON.
    assert_eq!(text.matches(r"a\u202eb").count(), 3, "{text}");
}

#[tokio::test(start_paused = true)]
async fn size_of_a_leaderless_group_is_unknown() {
    let cluster = FakeCluster::default();
    cluster.lose_leader(mailstore::GroupId(2));
    assert!(run_on(&cluster, "group show 2").await.contains("Mail    -\n"));
    for command in ["group list", "layout plan"] {
        let text = run_on(&cluster, command).await;
        assert!(text.contains(" -\n") && !text.contains(" 0 B"), "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn doctor_reports_a_missing_leader_only_if_the_election_does_not_end() {
    let (cluster, group) = (FakeCluster::default(), mailstore::GroupId(2));
    cluster.lose_leader(group);
    let text = run_on(&cluster, "doctor").await;
    assert!(text.contains("group 2 has no reachable leader"), "{text}");
    let election = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        cluster.transfer_leader(group, mailstore::ids::NodeId(1)).await
    };
    let (text, elected) = tokio::join!(run_on(&cluster, "doctor"), election);
    assert!(elected.is_ok() && !text.contains("no reachable leader"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn status_below_the_floor_names_the_node_until_it_is_declared_lost() {
    let cluster = FakeCluster::held_back();
    let text = run_on(&cluster, "cluster status").await;
    assert!(
        text.contains(" 15; this version serves no mail") && text.contains("held back by node-3\n"),
        "{text}"
    );
    let text = run_on(&cluster, "cluster members").await;
    assert!(text.contains("node-3") && !text.contains("\n! "), "{text}");
    let text = run_on(&cluster, "node replace node-3 --yes").await;
    assert!(text.contains("node-3 is marked as lost"), "{text}");
    let text = run_on(&cluster, "cluster status").await;
    assert!(text.contains("at level 15, which is being raised\n"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn partial_changes_are_refused_below_the_floor() {
    let (node, _session) = Node::with_demo().await;
    let (router, cluster) = (node.world.router(), FakeCluster::held_back());
    let demo = AccountSelector::Address(Address::parse(DEMO).expect("an address"));
    let before = router.account_show(&demo).await.expect("the account");
    for command in ["quota set @ --messages 5", "account allow @ --protocols imap"] {
        let case = cases(&format!("$ {}", command.replace('@', DEMO))).remove(0);
        let text = run_case(&case, services(&router, &cluster)).await;
        assert!(text.contains("may reset the values that you leave out") && text.contains("69"), "{text}");
    }
    assert_eq!(router.account_show(&demo).await, Ok(before));
}

/// Every command that prompts for confirmation, the confirming answer, and the exit code without a terminal. A command
/// whose arguments name the target proceeds, unless it is irreversible.
const CONFIRMING_COMMANDS: [(&str, &str, Option<&str>); 16] = [
    ("backup catch-up --give-up", "yes", Some("64")),
    ("account remove demo@example.org", "demo@example.org", None),
    ("account purge gone@example.org", "gone@example.org", Some("64")),
    ("account convert demo@example.org --member stays@example.org", "demo@example.org", Some("64")),
    ("team remove info@example.org", "info@example.org", None),
    ("team convert info@example.org", "info@example.org", Some("64")),
    ("domain remove example.net", "example.net", None),
    ("mailbox delete demo@example.org Drafts", "Drafts", None),
    ("sieve put demo@example.org main -", "main", None),
    ("sieve delete demo@example.org Urlaub", "Urlaub", None),
    ("queue remove --domain example.com", "yes", Some("64")),
    ("undelete purge demo@example.org", "demo@example.org", Some("64")),
    ("node decommission node-1 --no-wait", "node-1", None),
    ("node replace node-3", "node-3", Some("64")),
    ("group move-slots 1 --slots 9 --no-wait", "yes", Some("64")),
    ("layout apply --no-wait", "yes", Some("64")),
];

/// Runs a command against fresh services and returns its exit code, or `None` for 0.
async fn exit_code(command: &str, typed: &[&str]) -> Option<String> {
    let (node, _session) = Node::with_demo().await;
    node.activate("Urlaub", "keep;").await;
    node.activate("main", "redirect \"eve@example.com\";").await;
    node.deliver("Queued").await;
    let (router, cluster) = (node.world.router(), FakeCluster::default());
    node.world.add_account("gone@example.org", "password").await.expect("an account");
    node.world.add_account("stays@example.org", "password").await.expect("an account");
    for setup in [
        "domain add example.net",
        "account remove gone@example.org",
        "team add info@example.org demo@example.org",
    ] {
        run_case(&Case::typed(setup, &[]), services(&router, &cluster)).await;
    }
    let text = run_case(&Case::typed(command, typed), services(&router, &cluster)).await;
    let code = text.lines().last()?.strip_prefix('[')?.strip_suffix(']')?;
    Some(code.to_owned())
}

#[tokio::test(start_paused = true)]
async fn destructive_commands_confirm_consistently() {
    let program = Program::command();
    let commands = program.get_subcommands().flat_map(clap::Command::get_subcommands);
    let asks = |command: &&clap::Command| command.get_arguments().any(|argument| argument.get_id() == "yes");
    // `offload resume --force` needs a bucket, `backup claim` a backup, `node invite` a settings file, and four commands a second
    // site. The system tests have these.
    assert_eq!(commands.filter(asks).count(), CONFIRMING_COMMANDS.len() + 7);
    for (command, word, unasked) in CONFIRMING_COMMANDS {
        assert_eq!(exit_code(command, &[word]).await, None, "{command}");
        assert_eq!(exit_code(command, &["no"]).await.as_deref(), Some("65"), "{command}");
        assert_eq!(exit_code(command, &[]).await.as_deref(), unasked, "{command}");
        assert_eq!(exit_code(&format!("{command} --yes"), &[]).await, None, "{command}");
    }
}

#[tokio::test]
async fn missing_socket_is_unavailable() {
    let command = parsed(["facteur", "status"]).expect("a command");
    let mut errors = Vec::new();
    let mut console = Console {
        input: &mut io::empty(),
        output: &mut io::sink(),
        errors: &mut errors,
        prompt: &mut ScriptedPrompt(VecDeque::new()),
        bars: false,
    };
    let exit = run(&command, Path::new("/nonexistent/admin.sock"), &mut console).await;
    assert_eq!(exit, Exit::Unavailable);
    let errors = String::from_utf8(errors).expect("text");
    assert!(
        errors.starts_with(
            "facteur: cannot connect to the administration service at /nonexistent/admin.sock: socket: No such file"
        ),
        "{errors}"
    );
    assert_eq!(errors.lines().count(), 1);
}

#[tokio::test]
async fn server_option_requires_certificate_files() {
    let words = ["facteur", "status", "--server", "mail.example.org:1"];
    let command = parsed(words).expect("a command");
    let connection = &command.common().connection;
    let error = connection.connect(Path::new("unused")).await.err().expect("an error");
    assert_eq!(error.exit(), Exit::Usage);
}

/// A closed pipe, as with `head`, is not a failure; a full disk is.
#[tokio::test(start_paused = true)]
async fn broken_pipe_succeeds_and_full_disk_fails() {
    struct Broken(io::ErrorKind);
    impl io::Write for Broken {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(self.0.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let node = Node::empty().await;
    let (router, cluster) = (node.world.router(), FakeCluster::default());
    for (kind, expected) in
        [(io::ErrorKind::BrokenPipe, Exit::Success), (io::ErrorKind::StorageFull, Exit::InputOutput)]
    {
        for format in ["table", "json"] {
            let command = parsed(["facteur", "status", "-o", format]).expect("a command");
            let mut console = Console {
                input: &mut io::empty(),
                output: &mut Broken(kind),
                errors: &mut io::sink(),
                prompt: &mut ScriptedPrompt(VecDeque::new()),
                bars: false,
            };
            let outcome = execute(&command, services(&router, &cluster), &mut console).await;
            assert_eq!(report(outcome, &mut console), expected, "{kind} {format}");
        }
    }
}

#[test]
fn command_line_is_consistent() {
    Program::command().debug_assert();
}

#[test]
fn completions_include_commands() {
    for shell in [clap_complete::Shell::Bash, clap_complete::Shell::Zsh, clap_complete::Shell::Fish] {
        let mut output = Vec::new();
        let arguments = CompletionsArguments { shell };
        write_completions(&arguments, &mut Program::command(), &mut output).expect("memory");
        let text = String::from_utf8(output).expect("text");
        assert!(text.contains("passwd") && text.contains("password-stdin"), "{shell}");
    }
}

#[test]
fn help_examples_parse() {
    let program = Program::command();
    for path in
        ["account", "account add", "undelete", "backup", "restore", "queue", "cluster", "node", "layout"]
    {
        let mut command = &program;
        for name in path.split(' ') {
            command = command.find_subcommand(name).expect(path);
        }
        let help = command.get_after_help().expect(path).to_string();
        for example in help.strip_prefix("Examples:\n").expect(path).lines() {
            let words = example.split_whitespace().take_while(|word| *word != "<");
            parsed(words).unwrap_or_else(|error| panic!("{example}: {error}"));
        }
    }
}

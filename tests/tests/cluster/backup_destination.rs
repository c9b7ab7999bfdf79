//! Backup destinations that are not shared, disappear or behave like real S3 services, and the flush at shutdown.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::Path;

use cluster_tests::cluster::{Cluster, Plan};
use cluster_tests::network::Party;
use cluster_tests::program::ProgramOutput;
use cluster_tests::s3::{Gateway, S3};
use cluster_tests::server::{ACCOUNTS, PASSWORD};
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, binary, mail, wait, watch};
use rustix::process::Signal;
use serde_json::Value;

const ALICE: &str = ACCOUNTS[0];

/// Changes are backed up only by a backup run, a leadership transfer or a shutdown.
fn saving_to(options: ServerOptions, directory: &Path) -> ServerOptions {
    options
        .set("storage", "groups", "2")
        .set("server", "shutdown_timeout", "\"30s\"")
        .set("backup", "destination", &format!("{directory:?}"))
        .set("backup", "log_interval", "\"1d\"")
}

fn await_status(server: &Server, text: &str) {
    wait::until(text, || {
        let status = server.administer(&["cluster", "status"], "").text();
        status.contains(text).then_some(())
    });
}

fn assert_fails(ended: &ProgramOutput, cause: &str) {
    assert!(!ended.status.success() && ended.errors.contains(cause), "{ended}");
}

fn cluster_id(server: &Server) -> String {
    let status: Value =
        serde_json::from_str(&server.admin_ok(&["cluster", "status", "--output", "json"])).expect("JSON");
    status["cluster"].as_str().expect("an id").to_owned()
}

/// Returns the listing of Alice's INBOX in a stopped cluster's backup.
fn saved_inbox(directory: &Path, cluster: &str) -> String {
    let reader = Server::start_process(saving_to(ServerOptions::default(), directory));
    await_status(&reader, "has found another one in its backup");
    reader.admin_ok(&["backup", "show", ALICE, "--from", cluster, "--mailbox", "INBOX"])
}

/// Leaves the backup of a cluster with accounts in a directory, and returns that cluster's ID.
fn lose_cluster(directory: &Path) -> String {
    let mut lost = Server::start_with(saving_to(ServerOptions::default(), directory));
    lost.admin_ok(&["backup"]);
    let id = cluster_id(&lost);
    lost.stop();
    id
}

fn await_predecessor(server: &Server, cluster: &str) {
    let fix = format!("restore --all --from {cluster}");
    wait::until(&fix, || server.administer(&["doctor"], "").text().contains(&fix).then_some(()));
}

fn change_destination(server: &mut Server, directory: &Path) {
    server.stop();
    server.reconfigure(|options| saving_to(options, directory));
    server.restart();
}

#[test]
fn new_installation_does_not_wait_for_a_backup_without_accounts() {
    let scratch = Scratch::new();
    let options = || saving_to(ServerOptions::default(), &scratch.join("share"));
    let mut erased = Server::start_process(options());
    erased.admin_ok(&["backup"]);
    erased.stop();
    let new = Server::start_process(options());
    await_status(&new, "it has no account yet, and defers all mail");
    let doctor = new.admin_ok(&["doctor"]);
    assert!(!doctor.contains("All is well"), "{doctor}");
}

#[test]
fn new_installation_waits_until_another_destination_works_and_has_no_accounts() {
    let scratch = Scratch::new();
    let [first, second, empty] = ["first", "second", "empty"].map(|name| scratch.join(name));
    let [at_first, at_second] = [&first, &second].map(|directory| lose_cluster(directory));
    let users = scratch.file("users", format!("{ALICE}:{{PLAIN}}{PASSWORD}\n"));
    let options = ServerOptions::default().set("identity", "sources", "[\"accounts\", \"passwd-file\"]").set(
        "identity",
        "passwd_file",
        &format!("{users:?}"),
    );
    let mut server = Server::start_process(saving_to(options, &first));
    await_predecessor(&server, &at_first);
    let refusal = Imap::try_login(server.access(), ALICE).expect_err("a refusal");
    assert!(refusal.to_string().contains("UNAVAILABLE"), "{refusal}");
    server.assert_check_passes("load");

    server.stop();
    fs::remove_dir_all(first.join("clusters").join(&at_first)).expect("removed");
    server.restart();
    server.admin_ok(&["backup"]);
    await_predecessor(&server, &at_first);

    change_destination(&mut server, &scratch.file("file", "").join("unreadable"));
    assert!(!server.administer(&["backup"], "").status.success());
    await_predecessor(&server, &at_first);

    change_destination(&mut server, &second);
    await_predecessor(&server, &at_second);

    change_destination(&mut server, &empty);
    wait::until("a login", || Imap::try_login(server.access(), ALICE).ok());
}

#[test]
fn nodes_report_unshared_destination() {
    let scratch = Scratch::new();
    let (share, unmounted) = (scratch.join("share"), scratch.join("unmounted"));
    let cluster = Cluster::build(Plan::default(), |party, options| match party {
        Party::Proxy(_) => options,
        Party::Node(2) => saving_to(options.slow_elections(), &unmounted),
        _ => saving_to(options.slow_elections(), &share),
    });
    let node = &cluster.nodes[0];
    await_status(node, "PROBLEM: node-3: the backup destination is not shared with node-1, node-2");
    assert_fails(&node.administer(&["backup"], ""), "not shared with node-3");
    assert_fails(&node.administer(&["backup", "list"], ""), "the list is incomplete");
    assert!(node.output().contains("not shared with node-3"));
    assert_eq!(watch::metric(node, "facteur_backup_healthy"), Some(0.0));

    // The share is mounted while the node runs.
    fs::rename(&unmounted, scratch.join("hidden")).expect("moved");
    std::os::unix::fs::symlink(&share, &unmounted).expect("mounted");
    await_status(node, "All is well");
    assert!(node.admin_ok(&["backup"]).starts_with("Backed up 2 accounts"));
    assert_eq!(watch::metric(node, "facteur_backup_healthy"), Some(1.0));
    for account in ACCOUNTS {
        node.admin_ok(&["backup", "show", account]);
    }
}

#[test]
fn vanished_share_is_reported_and_not_recreated_locally() {
    let scratch = Scratch::new();
    let (share, elsewhere) = (scratch.join("share"), scratch.join("elsewhere"));
    let mut server = Server::start_with(saving_to(ServerOptions::default(), &share));
    server.admin_ok(&["backup"]);
    fs::rename(&share, &elsewhere).expect("unmounted");
    Imap::login(server.access()).append_to_inbox(&mail::message("Meanwhile", "text"));
    assert_fails(&server.administer(&["backup", "list"], ""), "mount the share");
    await_status(&server, "mount the share");
    server.stop();
    server.restart();
    assert_fails(&server.administer(&["backup"], ""), "mount the share");
    assert_fails(&server.administer(&["config", "check", "--connect"], ""), "mount the share");
    assert!(!share.exists());

    fs::rename(&elsewhere, &share).expect("mounted");
    server.admin_ok(&["backup"]);
    await_status(&server, "All is well");
    assert!(server.admin_ok(&["backup", "show", ALICE, "--mailbox", "INBOX"]).contains("Meanwhile"));
}

#[test]
fn shutdown_saves_the_last_changes() {
    let scratch = Scratch::new();
    let mut server = Server::start_with(saving_to(ServerOptions::default(), scratch.path()));
    let id = cluster_id(&server);
    Imap::login(server.access()).append_to_inbox(&mail::large_message("Last", 300_000));
    assert!(server.stop().is_some_and(|status| status.success()));
    assert!(saved_inbox(scratch.path(), &id).contains("Last"));
}

#[test]
fn handover_and_shutdown_of_all_nodes_save_the_last_changes() {
    let scratch = Scratch::new();
    let mut cluster = Cluster::start_with(3, |options| {
        saving_to(options.slow_elections(), scratch.path()).set("storage", "groups", "1")
    });
    let id = cluster_id(&cluster.nodes[0]);
    cluster.nodes[0].admin_ok(&["backup"]);
    let mut client = Imap::login(cluster.access());
    client.append_to_inbox(&mail::message("Before", "the handover"));
    let leader = format!("node-{}", cluster.leader() + 1);
    cluster.nodes[0].admin_ok(&["node", "drain", &leader]);
    wait::until("the handover to save the message", || {
        let shown = cluster.nodes[0].administer(&["backup", "show", ALICE, "--mailbox", "INBOX"], "");
        shown.text().contains("Before").then_some(())
    });
    client.append_to_inbox(&mail::large_message("Last", 300_000));
    for node in &mut cluster.nodes {
        node.signal(Signal::TERM);
    }
    for node in &mut cluster.nodes {
        wait::until("the node to stop", || node.ended());
    }
    assert!(saved_inbox(scratch.path(), &id).contains("Last"));
}

/// The environment of a pod that has every kind of credentials. All endpoints are the gateway's.
fn aws_environment(gateway: &Gateway, token_file: &Path) -> [(&'static str, String); 9] {
    let (url, token_file) = (gateway.url(), token_file.display().to_string());
    [
        ("NO_PROXY", "127.0.0.1".to_owned()),
        ("AWS_ACCESS_KEY_ID", "STATIC".to_owned()),
        ("AWS_SECRET_ACCESS_KEY", "secret".to_owned()),
        ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backup".to_owned()),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file.clone()),
        ("AWS_ENDPOINT_URL_STS", format!("{url}/sts")),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", format!("{url}/agent")),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token_file),
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", url),
    ]
}

#[test]
fn config_check_uses_only_the_selected_credentials_and_names_each_failure() {
    let (scratch, s3) = (Scratch::new(), S3::start());
    let (gateway, token) = (Gateway::start(&s3), scratch.file("token", Gateway::TOKEN));
    let check = |bucket: &str, source: &str| {
        let (data, url) = (scratch.join("data"), gateway.url());
        let settings = format!(
            "[server]\ndata_dir = {data:?}\n\
             [backup]\ndestination = \"s3://{bucket}/us\"\ns3_endpoint = \"{url}\"\ns3_credentials = \"{source}\"\n"
        );
        let program = Program::new(binary::path())
            .arguments(["--config".as_ref(), scratch.file("facteur.toml", settings).as_os_str()])
            .arguments(["config", "check", "--connect"]);
        let environment = aws_environment(&gateway, &token).into_iter();
        environment.fold(program, |program, (name, value)| program.variable(name, value)).run()
    };
    for (source, key_id, requests_for_credentials) in [
        ("access-key", "STATIC", 0),
        ("web-identity", "STS", 1),
        ("pod-identity", "AGENT", 1),
        ("instance-role", "IMDS", 3),
    ] {
        let checked = check("mail", source);
        assert!(checked.status.success() && checked.text().contains("list and delete work"), "{checked}");
        let requests = gateway.take_requests().into_iter();
        let (to_s3, others): (Vec<_>, Vec<_>) = requests.partition(|head| head.contains(" /mail"));
        assert!(to_s3.iter().all(|head| head.contains(&format!("Credential={key_id}/"))), "{to_s3:?}");
        assert_eq!(others.len(), requests_for_credentials, "{others:?}");
    }
    assert_fails(&check("absent", "access-key"), "NoSuchBucket");
    for (request, step) in [("PUT", "write"), ("GET /mail/us/clusters/probe", "read"), ("DELETE", "delete")] {
        gateway.deny(Some(request));
        let checked = check("mail", "access-key");
        assert_fails(&checked, &format!("failed to {step}"));
        assert_fails(&checked, "AccessDenied");
    }
    gateway.deny(None);
    assert!(check("mail", "access-key").status.success(), "a leftover probe file is harmless");
    fs::write(&token, "expired-token").expect("written");
    let checked = check("mail", "web-identity");
    assert_fails(&checked, "InvalidIdentityToken");
    assert!(!checked.errors.contains("expired-token"), "{checked}");
}

#[test]
fn backups_work_with_object_lock_a_stalled_upload_and_no_bulk_delete() {
    let (scratch, s3) = (Scratch::new(), S3::start());
    let gateway = Gateway::start(&s3);
    let environment = aws_environment(&gateway, &scratch.file("token", Gateway::TOKEN)).into_iter();
    let options =
        environment.fold(ServerOptions::default(), |options, (name, value)| options.variable(name, value));
    let options = ["keep_daily", "keep_weekly", "keep_monthly"]
        .into_iter()
        .fold(options, |options, kept| options.set("backup", kept, "0"));
    let mut server = Server::start_with(
        options
            .set("storage", "groups", "1")
            .set("backup", "destination", "\"s3://mail/us\"")
            .set("backup", "pitr_window", "\"0\"")
            .set("backup", "s3_endpoint", &format!("{:?}", gateway.url()))
            .set("backup", "s3_credentials", "\"pod-identity\"")
            .set("backup", "s3_stall_timeout", "\"2s\""),
    );
    server.admin_ok(&["backup"]);
    Imap::login(server.access()).append_to_inbox(&mail::incompressible_message("Large", 500_000));
    gateway.stall_once("PUT /mail/us/clusters");
    server.admin_ok(&["backup"]);
    server.admin_ok(&["backup", "verify"]);
    // A node prunes after its first run.
    server.restart();
    server.admin_ok(&["backup"]);
    let is_pruning = |head: &String| head.starts_with("DELETE") && head.contains("/runs/");
    wait::until("an old run to be deleted", || gateway.take_requests().iter().any(is_pruning).then_some(()));
    await_status(&server, "All is well");

    gateway.deny(Some("PUT"));
    assert_fails(&server.administer(&["backup"], ""), "AccessDenied");
    await_status(&server, "PROBLEM");
    // A failed flush does not block shutdown.
    Imap::login(server.access()).append_to_inbox(&mail::message("Last", "text"));
    assert!(server.stop().is_some_and(|status| status.success()));
}

#[test]
fn bucket_is_in_the_host_or_in_the_path() {
    for (host, is_in_path) in [("{bucket}.0.0.1", false), ("127.0.0.1", true)] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        listener.set_nonblocking(true).expect("a mode");
        let port = listener.local_addr().expect("its address").port();
        let scratch = Scratch::new();
        let secret = scratch.file("secret", "any");
        let _server = Server::start_process(
            ServerOptions::default()
                .set("backup", "destination", "\"s3://127/mail\"")
                .set("backup", "s3_key_id", "\"tests\"")
                .set("backup", "s3_secret_file", &format!("{secret:?}"))
                .set("backup", "s3_endpoint", &format!("\"http://{host}:{port}/\"")),
        );
        let (stream, _) = wait::until("a request", || listener.accept().ok());
        let request = BufReader::new(stream).lines().next().expect("a request").expect("a line");
        assert_eq!(request.contains(" /127"), is_in_path, "{request}");
    }
}

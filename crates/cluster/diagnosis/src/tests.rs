//! The rules, on reports that a running cluster rarely produces.

mod jobs;
mod load;
mod outages;
mod placement;
mod stranded_mail;
mod tokens;
mod upkeep;

use std::time::Duration;

use mailstore::ids::NodeId;
use mailstore::time::Timestamp;
use rpc::{BackupHealth, CertificateView, LastBackup, NodeReport, ProcessReport, ServiceReport, WaitReport};
use topology::{FeatureLevel, NodeState};

use crate::{Check, CheckState, ClusterState, Diagnosis, Problem, status_page};

const NOW: Timestamp = Timestamp(1_800_000_000_000);

fn process(name: &str, role: &str) -> ProcessReport {
    ProcessReport { name: name.to_owned(), roles: vec![role.to_owned()], ..ProcessReport::default() }
}

/// Diagnoses three nodes and, last among the processes, a proxy, which are healthy before the change.
fn after(change: impl FnOnce(&mut ClusterState, &mut Vec<ProcessReport>)) -> Diagnosis {
    let (topology, reports) = simulation::three_nodes(FeatureLevel::NEWEST, Some(0));
    let mut state = ClusterState::new(topology, reports);
    let mut processes = Vec::from(["node-1", "node-2", "node-3"].map(|name| process(name, "storage")));
    processes.push(process("mail-1", "proxy"));
    change(&mut state, &mut processes);
    Diagnosis::of(state, processes, NOW)
}

fn third(state: &mut ClusterState) -> &mut NodeReport {
    state.reports.get_mut(&NodeId(3)).expect("a node")
}

#[track_caller]
fn check(diagnosis: &Diagnosis, expected: &[(&str, &str)]) {
    let found = diagnosis.problems.iter();
    let found: Vec<_> = found.map(|problem| (&*problem.text, &*problem.fix.command)).collect();
    assert_eq!(found, expected);
}

#[test]
fn healthy_cluster_has_no_finding() {
    let healthy = after(|_, _| {});
    assert_eq!(healthy.verdict(), "All is well.");
    assert_eq!(healthy.check_state(Check::Proxies), CheckState::Ok);
    assert_eq!(healthy.check_state(Check::Smarthost), CheckState::Unused);
}

#[test]
fn waits_of_users_name_the_process_and_the_resource() {
    let waits = |resource: &str, node: Option<&str>, [shed, timed_out, long]: [u64; 3]| WaitReport {
        resource: resource.to_owned(),
        node: node.map(str::to_owned),
        long,
        timed_out,
        shed,
    };
    let reporting = |of_proxy: Vec<WaitReport>| {
        after(|_, processes| {
            for process in processes.iter_mut() {
                process.waits = vec![waits("password-hashing", None, [0; 3])];
            }
            processes[3].waits = of_proxy;
        })
    };
    let idle = reporting(vec![waits("cpu", None, [0; 3])]);
    assert_eq!((idle.problems.len(), idle.check_state(Check::Load)), (0, CheckState::Ok));
    assert_eq!(reporting(Vec::new()).check_state(Check::Load), CheckState::Unknown);
    let cold = reporting(vec![waits("disk", None, [0, 0, 2])]);
    assert_eq!(cold.check_state(Check::Disks), CheckState::Problem);
    let busy = reporting(vec![
        waits("memory", None, [1, 0, 0]),
        waits("storage", Some("node-2"), [0, 2, 3]),
        waits("gpu", None, [4, 0, 0]),
    ]);
    assert_eq!(busy.check_state(Check::Load), CheckState::Problem);
    check(
        &busy,
        &[
            (
                "users of mail-1 wait for node-2: 2 requests timed out, 3 requests kept waiting for 5 seconds or more in the last \
                 30 seconds",
                "facteur group list",
            ),
            ("users of mail-1 wait for gpu: 4 requests refused in the last 30 seconds", "facteur doctor"),
            (
                "users of mail-1 wait for its buffer memory: 1 request refused in the last 30 seconds",
                "facteur doctor",
            ),
        ],
    );
}

#[test]
fn voter_that_lacks_bodies_or_has_not_checked_is_a_problem() {
    let missing = |count| after(|state, _| third(state).replicas[0].missing_blobs = count);
    let show = "facteur group show 1";
    check(&missing(Some(10)), &[("node-3 lacks 10 message bodies in group 1", show)]);
    check(&missing(None), &[("node-3 is still catching up in group 1", show)]);
}

#[test]
fn only_replica_is_never_catching_up() {
    let started = after(|state, _| {
        let group = state.topology.groups.get_mut(&mailstore::GroupId(1)).expect("a group");
        group.replicas.retain(|_, node| *node == NodeId(3));
        third(state).replicas[0].missing_blobs = None;
    });
    assert!(started.problems.iter().all(|problem| !problem.text.contains("catching up")));
}

#[test]
fn expired_certificate_is_renewed_and_a_foreign_one_issued_again() {
    for (reason, command) in [
        ("peer certificate has expired", "facteur pki renew --directory ."),
        ("unknown issuer", "facteur pki issue storage node-3 --renew --directory ."),
    ] {
        let diagnosis = after(|state, processes| {
            third(state).reachable = false;
            processes.remove(2);
            processes[0].absences = vec![rpc::Absence {
                node: "node-3".to_owned(),
                is_blank: false,
                handshake: Some(reason.to_owned()),
            }];
        });
        let commands: Vec<_> = diagnosis.problems.iter().map(|problem| &*problem.fix.command).collect();
        assert!(commands.contains(&command), "{commands:?}");
    }
}

#[test]
fn replacement_is_watched_unless_it_lacks_space() {
    let with_new_node = |old, spare_bytes| {
        after(|state, processes| {
            let mut node = state.topology.nodes[&NodeId(3)].clone();
            node.name = "node-4".to_owned();
            state.topology.nodes.insert(NodeId(4), node);
            let report = NodeReport {
                node: NodeId(4),
                replicas: Vec::new(),
                spare_bytes: Some(spare_bytes),
                ..third(state).clone()
            };
            state.reports.insert(NodeId(4), report);
            processes.push(process("node-4", "storage"));
            state.topology.nodes.get_mut(&NodeId(3)).expect("a node").state = old;
        })
    };
    check(
        &with_new_node(NodeState::Lost, 1),
        &[("node-3 is lost and not replaced yet", "facteur layout watch")],
    );
    check(&with_new_node(NodeState::Leaving, 1), &[]);
    check(
        &with_new_node(NodeState::Leaving, 0),
        &[("group 1: no node has the disk space for a new replica", "facteur node add")],
    );
}

#[test]
fn each_fault_of_a_node_has_its_command() {
    check(
        &after(|state, _| third(state).disk_stall = Duration::from_millis(9_500)),
        &[("the disk of node-3 is hung: a write has waited for 9s", "facteur node drain node-3")],
    );
    let lost =
        after(|state, _| state.topology.nodes.get_mut(&NodeId(3)).expect("a node").state = NodeState::Lost);
    check(&lost, &[("node-3 is lost and not replaced yet", "facteur node add")]);
    check(
        &after(|state, _| state.topology.voters = 5),
        &[("group 1: fewer than 5 voters; usable nodes: 3", "facteur node add")],
    );
    let last = LastBackup { age: Duration::from_hours(50), is_overdue: true };
    check(
        &after(|_, processes| processes[0].last_backup = Some(last)),
        &[("the backup of the groups that node-1 leads is overdue", "facteur backup")],
    );
    let end = CertificateView { used_for: "proxy".to_owned(), left: Duration::ZERO, is_overdue: true };
    check(
        &after(|_, processes| processes[3].certificate = Some(end)),
        &[("the certificate of mail-1 for proxy has expired", "facteur pki renew --directory .")],
    );
}

#[test]
fn commands_on_kubernetes_name_the_pod() {
    let diagnosis = after(|state, processes| {
        state.topology.nodes.get_mut(&NodeId(3)).expect("a node").address =
            "mail-storage-3.mail-nodes:7700".to_owned();
        (third(state).reachable, third(state).silent) = (false, Duration::from_millis(7_001));
        processes[3].pod = Some("mail-proxy-x; reboot".to_owned());
        processes[3].listener_problem = Some("not listening".to_owned());
        processes.remove(2);
    });
    let expected = [
        ("mail-proxy-x; reboot is not listening", "kubectl delete pod 'mail-proxy-x; reboot'"),
        ("node-3 has been unreachable for at least 7s", "kubectl describe pod mail-storage-3"),
    ];
    check(&diagnosis, &expected);
}

#[test]
fn missing_reports_are_problems() {
    let diagnosis = after(|_, processes| processes.truncate(2));
    let found: Vec<Check> = diagnosis.problems.iter().map(|problem| problem.check).collect();
    assert_eq!(found, [Check::Proxies, Check::Nodes]);
}

#[test]
fn node_that_holds_the_cluster_below_the_floor_is_named() {
    let diagnosis = after(|state, _| {
        state.topology.feature_level = FeatureLevel(15);
        state.topology.nodes.get_mut(&NodeId(3)).expect("a node").feature_level_max = FeatureLevel(15);
        third(state).backup = Some(BackupHealth {
            is_configured: true,
            problem: Some("the destination has not been checked yet".to_owned()),
            ..BackupHealth::default()
        });
    });
    assert_eq!(diagnosis.check_state(Check::Backups), CheckState::Unknown);
    let text = "this version serves no mail below feature level 16, and the cluster is at level 15, held back by node-3";
    check(&diagnosis, &[(text, "facteur cluster members")]);
}

#[test]
fn page_escapes_text_and_withholds_causes() {
    let diagnosis = after(|state, processes| {
        state.topology.nodes.get_mut(&NodeId(1)).expect("a node").zone = "<script>&".to_owned();
        third(state).backup = Some(BackupHealth {
            problem: Some("the restore of ada@example.org is unfinished".to_owned()),
            is_restoring: true,
            ..BackupHealth::default()
        });
        processes[0].services.push(ServiceReport {
            check: Check::Smarthost.as_str().to_owned(),
            problem: Some("535 relay@example.org\x1b[2J".to_owned()),
        });
    });
    let texts: Vec<&str> = diagnosis.problems.iter().map(|problem| &*problem.text).collect();
    assert!(texts.contains(&"node-1: 535 relay@example.org [2J"), "{texts:?}");
    assert!(texts.contains(&"node-3: the restore of ada@example.org is unfinished"), "{texts:?}");
    let page = status_page(&diagnosis, "node-1", "now");
    for shown in
        ["Zone &lt;script&gt;&amp;", "node-3: a restore is unfinished", "node-1 cannot use the smarthost"]
    {
        assert!(page.contains(shown), "{shown}: {page}");
    }
    assert!(!page.contains("example.org") && !page.contains("<script"), "{page}");
}

#[test]
fn diverged_replica_is_salvaged_before_its_node_is_replaced() {
    let diagnosis = after(|state, _| third(state).diverged = vec![mailstore::GroupId(1)]);
    let mut problems = diagnosis.problems.iter();
    let found = problems.find(|problem| problem.text.starts_with("node-3 has stopped in group 1"));
    let fix = &found.expect("a finding").fix;
    assert!(fix.command.starts_with("facteur salvage"), "{}", fix.command);
    assert_eq!(fix.on.as_deref(), Some("node-3"));
}

#[test]
fn voter_that_the_topology_lacks_is_a_problem() {
    let diagnosis = after(|state, _| {
        let group = state.topology.groups.get_mut(&mailstore::GroupId(1));
        group.expect("a group").replicas.retain(|_, node| *node != NodeId(3));
    });
    let text = "group 1: Raft and the topology disagree (voters without a replica: node-3)";
    let texts = Vec::from_iter(diagnosis.problems.iter().map(|problem| &*problem.text));
    assert!(texts.contains(&text), "{texts:?}");
}

#[test]
fn node_of_another_cluster_is_never_to_be_replaced() {
    for (is_second, advice) in [(true, "Replace or empty no node"), (false, "Keep this node's data")] {
        let diagnosis = after(|state, processes| {
            third(state).reachable = false;
            let node = state.topology.nodes.get_mut(&NodeId(3)).expect("a node");
            node.disk.take_if(|_| is_second);
            processes.truncate(2);
            processes[0].foreign_callers = vec!["node-3".to_owned(), "mail-1".to_owned()];
        });
        let first = &diagnosis.problems[0];
        assert_eq!(first.text, "processes of another cluster are calling: mail-1, node-3");
        assert!(first.fix.advice.contains(advice), "{first:?}");
        for Problem { fix, .. } in &diagnosis.problems {
            let all = format!("{} {}", fix.advice, fix.command);
            assert!(!all.contains("node replace") && !all.contains("systemctl"), "{all}");
        }
    }
}

#[test]
fn node_that_all_others_refuse_blames_its_own_certificate() {
    let diagnosis = after(|state, processes| {
        processes.truncate(1);
        for number in [2, 3] {
            state.reports.get_mut(&NodeId(number)).expect("a node").reachable = false;
            processes[0].absences.push(rpc::Absence {
                node: format!("node-{number}"),
                is_blank: false,
                handshake: Some("unknown issuer".to_owned()),
            });
        }
    });
    let texts: Vec<&str> = diagnosis.problems.iter().map(|problem| &*problem.text).collect();
    assert_eq!(texts[0], "the TLS handshakes of node-1 with all other nodes fail: unknown issuer");
    assert!(diagnosis.problems[0].fix.command.contains("storage node-1"), "{:?}", diagnosis.problems);
    assert!(
        !texts.iter().any(|text| text.contains("handshake with") || text.contains("no proxy")),
        "{texts:?}"
    );
}

#[test]
fn commands_work_on_a_workstation_and_delete_no_storage_pod() {
    let diagnosis = after(|state, processes| {
        for (process, number) in processes.iter_mut().zip(1..) {
            (process.pod, process.namespace) =
                (Some(format!("mail-storage-{number}")), Some("post".to_owned()));
        }
        processes[2].offload = Some(rpc::OffloadReport::default());
        state.topology.bucket_claim.phase = topology::OffloadPhase::Offloading;
        state.topology.voters = 5;
    });
    let commands = Vec::from_iter(diagnosis.problems.iter().map(|problem| &*problem.fix.command));
    let rollout = "kubectl -n post rollout status statefulset mail-storage";
    assert_eq!(
        commands,
        [rollout, rollout, "kubectl -n post exec -it mail-storage-1 -- facteur cluster members"]
    );
}

/// Adds three nodes in another site. The first has a standby of group 1 whose recovery point has this age in seconds.
fn add_standby(state: &mut ClusterState, processes: &mut Vec<ProcessReport>, age: Option<u64>) {
    let (node, replica) = (NodeId(4), mailstore::ids::ReplicaId(4));
    let mut added = state.topology.nodes[&NodeId(3)].clone();
    (added.name, added.site) = ("node-4".to_owned(), "lyon".to_owned());
    state.topology.nodes.insert(node, added);
    state.topology.sites.standby = Some("lyon".to_owned());
    state.topology.groups.values_mut().for_each(|group| group.standbys = [(replica, node)].into());
    let mut report = NodeReport { node, ..third(state).clone() };
    (report.replicas[0].replica, report.replicas[0].votes) = (replica, false);
    report.replicas[0].recovery_point = age.map(|age| rpc::RecoveryPoint {
        time: mailstore::time::Timestamp(0),
        now: mailstore::time::Timestamp(age * 1000),
    });
    state.reports.insert(node, report);
    processes.push(process("node-4", "storage"));
    for node in [NodeId(5), NodeId(6)] {
        let name = format!("node-{node}");
        processes.push(process(&name, "storage"));
        let added = topology::Node { name, ..state.topology.nodes[&NodeId(4)].clone() };
        state.topology.nodes.insert(node, added);
        let report = NodeReport { node, replicas: Vec::new(), ..third(state).clone() };
        state.reports.insert(node, report);
    }
}

#[test]
fn second_site_that_would_lose_mail_is_named() {
    let with_age = |age| after(|state, processes| add_standby(state, processes, age));
    assert_eq!(with_age(Some(2)).check_state(Check::Site), CheckState::Ok);
    assert!(
        status_page(&with_age(Some(2)), "node-1", "now")
            .contains("the changes of at most the last 2 seconds")
    );
    check(&with_age(Some(300)), &[("site lyon is 5m behind in group 1", "facteur site status")]);
    let unfilled = "site lyon has no filled standby of group 1, which a loss of main would lose";
    check(&with_age(None), &[(unfilled, "facteur site status")]);
}

#[test]
fn site_without_the_space_is_not_added() {
    let diagnosis = after(|state, processes| {
        add_standby(state, processes, None);
        state.topology.sites.standby = None;
        for group in state.topology.groups.values_mut() {
            group.standbys.clear();
            group.replicas.retain(|_, node| *node == NodeId(1));
        }
        state.topology.voters = 1;
        for (node, report) in &mut state.reports {
            report.replicas.retain(|_| *node == NodeId(1));
            report.replicas.iter_mut().for_each(|replica| replica.content_bytes = Some(1 << 30));
            report.spare_bytes = Some(1 << 20);
        }
    });
    let add = topology::Command::ChangeSites(topology::SiteChange::Add("lyon".to_owned()));
    let refusal = diagnosis.state.check_command(&add, None).expect_err("refused");
    assert_eq!(
        refusal.to_string(),
        "the nodes of site lyon lack the disk space for group 1; nothing was changed"
    );
}

#[test]
fn commands_name_the_namespace_of_each_site_and_the_pod_of_any_address() {
    for (address, command) in [
        ("mail-storage-3.mail-nodes.lyon.svc:7700", "kubectl -n lyon describe pod mail-storage-3"),
        ("192.0.2.7:7700", "kubectl -n paris describe pod mail-storage-3"),
    ] {
        let diagnosis = after(|state, processes| {
            state.topology.nodes.get_mut(&NodeId(3)).expect("a node").address = address.to_owned();
            (third(state).reachable, third(state).silent) = (false, Duration::from_millis(7_001));
            (processes[0].pod, processes[0].namespace) =
                (Some("mail-storage-1".to_owned()), Some("paris".to_owned()));
            processes.remove(2);
        });
        check(&diagnosis, &[("node-3 has been unreachable for at least 7s", command)]);
    }
}

#[test]
fn second_site_that_could_not_take_the_voters_is_named() {
    let diagnosis = after(|state, processes| {
        add_standby(state, processes, Some(1));
        state.topology.nodes.remove(&NodeId(6));
        state.reports.remove(&NodeId(6));
        processes.pop();
    });
    check(
        &diagnosis,
        &[("site lyon has 2 of the 3 storage nodes that a switchover needs", "facteur site status")],
    );
}

#[test]
fn site_that_may_have_the_only_copy_of_a_body_is_not_removed() {
    for (on_standby, is_refused) in [(0, true), (1, false)] {
        let diagnosis = after(|state, processes| {
            add_standby(state, processes, Some(1));
            let replicas = state.reports.values_mut().flat_map(|report| &mut report.replicas);
            replicas
                .for_each(|replica| replica.missing_blobs = Some(if replica.votes { 1 } else { on_standby }));
        });
        let remove = topology::Command::ChangeSites(topology::SiteChange::Remove("lyon".to_owned()));
        assert_eq!(diagnosis.state.check_command(&remove, None).is_err(), is_refused);
    }
}

#[test]
fn switchover_is_not_reported_as_the_loss_of_a_group() {
    let diagnosis = after(|state, processes| {
        add_standby(state, processes, None);
        (state.topology.sites.primary, state.topology.sites.standby) =
            ("lyon".to_owned(), Some("main".to_owned()));
    });
    let loss = "possibly the last changes of group 1, whose switchover is under way";
    assert_eq!(diagnosis.state.describe_loss().as_deref(), Some(loss));
}

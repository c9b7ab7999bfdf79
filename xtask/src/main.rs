//! Repository tasks; [`USAGE`] lists them.
//!
//! `verify` changes nothing and is exactly what CI runs; `fix` is the task that modifies files. The project-specific
//! rules that no standard tool checks (layers, sizes, RFC citations) are in [`tidy`], each with its own tests. Start
//! reading at [`verify::LINTS`].

mod campaign;
/// The metrics catalog, included as source: it uses only the standard library, whereas its crate would pull all of
/// OpenTelemetry into this small program.
#[path = "../../crates/support/observability/src/catalog.rs"]
mod catalog;
mod chart;
mod codegen;
mod fix;
mod fuzz;
mod generated;
/// The names of the jobs, which the catalog lists; included for the same reason.
#[path = "../../crates/support/jobs/src/name.rs"]
#[expect(dead_code, reason = "the catalog needs only the names")]
mod jobs;
mod manual;
mod package;
mod proto;
mod release_build;
mod repo;
mod run;
mod selection;
mod stages;
mod stopwatch;
mod suites;
mod test_build;
mod tidy;
mod upgrade;
mod verify;
mod workspace_hack;

use jobs::JobName;

use std::process::ExitCode;

use anyhow::{Result, bail};

const USAGE: &str = "usage: cargo xtask <task>

  lint              run all static checks; change nothing
  verify [step..]   lint, then test; what CI runs (steps: see `verify --list`)
  fix [--generated] format, apply clippy's suggestions and regenerate files; --generated: only regenerate
  test              test every crate, a few simulated clusters and a real one; needs neither root nor system packages
  test --system     install Debian packages (as root), then run all tests of CI
  test FILTER..     build and run only these crates, test binaries or tests
  campaign [part..] run what CI leaves out and a release needs: seeds, system, deploy, fuzz, upgrade
  check [COMMIT]    lint, execute the manual's pages, then test the crates that have changed since COMMIT (default: HEAD)
  run [arguments..] run the `facteur` of the test build
  alerts [options..]
                    trigger the alerts by real faults (as root; 15 minutes); options go to pytest
  chaos [options..] run a cluster under load and faults and check every command: --minutes N, --operations N,
                    --seed N, --sessions N, --round SECONDS, --patient; as root also with network partitions;
                    --deliveries N: deliver N messages through Postfix while leaders are killed and redirects fail,
                    and verify each
  simulate [options..]
                    run seeded cluster simulations: --seeds N, --from N, --jobs N, --trace; --single: one node;
                    --replicas: move replicas between nodes; --slots: also move slots between groups;
                    --operators: also add, drain, decommission and replace nodes; --offload: with a faulty bucket;
                    --queues: with a team address and a faulty webhook receiver; --jmap: with JMAP clients;
                    --splits: with groups that split at a tiny size;
                    --script NAME: scripted faults instead of random ones; --mutation NAME: inject a defect
  outage            fill a cluster with 100,000 messages per node (--messages N), kill all nodes, and report the
                    time until it serves again
  figures [names..] measure resource use and client latency of three storage nodes: idle, kill, transfer, append;
                    the speed of import, backup and restore: import, accounts, backup; memory after a power cut: recovery;
                    the CPU time of OTLP export: telemetry; latency beside many searches: fairness
  figures jmap [options..]
                    measure JMAP on a large account, and its edits beside an IMAP upload: --messages N
  figures webhooks|portal [options..]
                    measure the delay and cost of webhooks, or a domain's page among few and many accounts
  figures capacity [options..]
                    measure the memory, disk use and start times of one node (as root): --messages N[,N..],
                    --accounts N[,N..], --memory-mib N, --set SECTION.KEY=VALUE; --help lists all options
  figures repair|scaling [options..]
                    measure the refill of a replaced node, or the throughput of 3, 6 and 9 nodes (as root)
  figures stalls|backlog|overload [options..]
                    measure mail checks beside stalled downloads or deliveries, or at three times the capacity (as root):
                    --seconds N, --baseline BINARY; --help lists all options
  figures wave|writes|ageing [options..]
                    measure idle sessions in an outage, the writes of a delivery, or a node over ten years;
                    --help lists the options
  figures growth [events..]
                    measure the cost of routine node events with 1, 10 and 100 times as much data: start, segments,
                    tokens, reads, domain; or, alone, the memory of the blob store: blob-memory, or of the tables: churn
  bench compare [--dist] [options..]
                    benchmark Facteur against Debian's Dovecot and print one table: --quick, --runs N, --cluster,
                    --json FILE, row names; --list lists the rows; --baseline BINARY: against another build instead;
                    --write-path: CPU time of APPEND, LMTP and FETCH by process, beside both;
                    --dist: build the server with profile `dist`, as `cargo xtask release` does
  bench wide [--dist] [groups..] [options..]
                    measure the CPU time of the jobs in benches/wide.txt at two sizes, beside Dovecot, and print the
                    worst ratios first; --help lists the options
  upgrade --from R  run a rolling upgrade from revision R (the last tag, for example) to this version and back,
                    under load
  manual            build the manual as a site in target/manual, and check its links
  package WHAT [options..]
                    build a package with profile `release`: deb, image; --binary FILE, --out DIR;
                    --dist: with profile `dist`, which needs 18 GiB of memory
  release [options..]
                    build the tarball, package, image and chart of this commit, with checksums and licences:
                    --binary FILE, --out DIR, --allow-dirty
  tidy              check only the project-specific rules; takes a second
  proto --bless     accept the current proto/ files as the new compatibility baseline
";

fn main() -> ExitCode {
    match dispatch(std::env::args().skip(1).collect()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            run::say(&format!("xtask: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn dispatch(arguments: Vec<String>) -> Result<()> {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let root = repo::root()?;
    match words.as_slice() {
        ["verify", "--list"] => {
            verify::list();
            Ok(())
        }
        ["verify", steps @ ..] => verify::verify(&root, steps),
        ["lint"] => verify::lint(&root),
        ["fix"] => fix::fix(&root),
        ["fix", "--generated"] => generated::write(&root),
        ["test"] | ["test", "--crates" | "--system"] if !test_build::is_set_up(&root) => {
            test_build::with_ci_settings(&root, &words)
        }
        ["test"] | ["test", "--crates"] => suites::quick(&root),
        ["test", "--system"] => suites::everything(&root),
        ["test", filter @ ..] => suites::named(&root, filter),
        ["campaign", parts @ ..] => campaign::run(&root, parts),
        ["check"] => verify::check(&root, "HEAD"),
        ["check", commit] => verify::check(&root, commit),
        ["run", arguments @ ..] => test_build::run_server(&root, arguments),
        ["alerts", options @ ..] => suites::alerts(&root, options),
        ["bench", tool @ ("compare" | "wide"), options @ ..] => release_build::tool(&root, tool, options),
        ["figures", options @ ..] if options.first() == Some(&"ageing") => {
            release_build::tool(&root, "growth", options)
        }
        ["figures", "growth", events @ ..] => release_build::tool(&root, "growth", events),
        [tool @ ("chaos" | "outage" | "figures"), options @ ..] => release_build::tool(&root, tool, options),
        ["upgrade", "--from", revision] => upgrade::from(&root, revision),
        ["package", what, options @ ..] => package::package(&root, what, options),
        ["release", options @ ..] => package::release(&root, options),
        ["simulate", options @ ..] => release_build::simulate(&root, options),
        ["manual"] => manual::build(&root).map(drop),
        ["tidy"] => tidy::check(&root),
        ["proto"] => proto::check(&root),
        ["proto", "--bless"] => proto::bless(&root),
        _ => bail!("unknown arguments\n\n{USAGE}"),
    }
}

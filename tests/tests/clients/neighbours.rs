//! A provider's whole mail stack against one cluster whose leaders are killed. Each program uses both proxies in turn.

use cluster_tests::cluster::{BalancedCluster, timed};
use cluster_tests::deliveries::Deliveries;
use cluster_tests::network::Party;
use cluster_tests::ports::free_address;
use cluster_tests::postfix::Postfix;
use cluster_tests::server::Access;
use cluster_tests::services::Services;
use cluster_tests::smarthost::Smarthost;
use cluster_tests::{Scratch, log};

use crate::retrieval::append_to_inbox;
use crate::rspamd::Rspamd;
use crate::{curl, exim, fetchmail, getmail, mpop, postfix, roundcube, rspamd, sieve_connect};

/// A program's workload on one user's mail.
type Work = fn(&Access, Services);

/// Programs that need only a user of their own.
const PROGRAMS: [(&str, Work); 7] = [
    ("curl", curl::reads_and_deletes),
    ("fetchmail", fetchmail::fetches_copies),
    ("getmail", getmail::fetches_mail),
    ("mpop", mpop::fetches_mail),
    ("sieve-connect", sieve_connect::writes_scripts),
    ("roundcube", roundcube::writes_filters),
    ("exim", exim::check_submission_and_delivery),
];

/// Number of messages that Postfix delivers while leaders are killed. `cargo xtask chaos --deliveries` uses more.
const DELIVERIES: usize = 200;

#[test]
fn whole_stack_works_with_three_storage_nodes_and_two_proxies() {
    let scripts = Scratch::new();
    std::fs::write(scripts.folder("before").join("spam.sieve"), rspamd::SCRIPT).expect("a file");
    let (learning, examining) = (Rspamd::learning(), Rspamd::scanning());
    let with_training = rspamd::with_training(&scripts, learning.address);
    let smarthost = Smarthost::start();
    let mut server = BalancedCluster::start(|party, options| match party {
        Party::Node(_) => with_training(smarthost.configure(options))
            .set("sieve", "scripts_dir", &format!("{:?}", scripts.path()))
            .set("sieve", "spam_header", "\"X-Spamd-Result\""),
        Party::Proxy(_) => options.set("lmtp", "over_quota", "\"refuse\""),
        Party::Clients => options,
    });
    let services = server.services;
    let milter = format!("smtpd_milters = inet:{}\nmilter_default_action = tempfail\n", examining.address);
    let postfix = Postfix::start_with(free_address(), &server.access, services.mta_listeners, &milter);

    postfix::finds_recipients(&postfix, services.mta_listeners.lookup, server.administrator());
    postfix::refuses_for_full_mailboxes(&postfix, server.administrator());
    postfix::delivers(&server.user("postfix"), &postfix);
    postfix::check_submission(&server.user("sender"), &postfix);
    rspamd::sorts_mail(&server.user("rspamd"), &postfix);
    learning.learns_from(&server.user("teacher"));
    for (name, work) in PROGRAMS {
        let user = server.user(name);
        let ((), took) = timed(|| work(&user, services));
        log::info(&format!("{name}: {took:.2?}"));
    }

    let reader = server.user("reader");
    append_to_inbox(&reader, &["One", "Two"]);
    let names = || [(); 2].map(|()| curl::uidl(&reader, services));
    let before = names();
    assert!(before[0] == before[1] && before[0].len() == 2, "{before:?}");
    let deliveries = Deliveries::make(&mut server, (&postfix, &smarthost), DELIVERIES);
    assert!(deliveries.is_clean(), "{deliveries}");
    assert!(deliveries.relayed > 0 && deliveries.refused > 0, "{deliveries}");
    assert_eq!(names(), before);
}

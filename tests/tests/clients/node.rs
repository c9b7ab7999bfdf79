//! imapflow, a library for Node.js; the scripts are in `tests/scripts`.

use cluster_tests::stand_in::Target;
use cluster_tests::{Program, binary};

use crate::script;

/// Returns Node.js, with the path of the library that `.ci/install` provides.
fn node() -> Program {
    let target = binary::repository().join("target");
    Program::new("node").variable("NODE_PATH", target.join("node/node_modules"))
}

#[test]
fn imapflow_completes_tour() {
    let target = Target::start();
    script::run(node(), "imapflow_tour.js", target.access());
}

#[test]
fn imapflow_sessions_see_each_other_in_idle() {
    let target = Target::start();
    script::run(node(), "imapflow_idle.js", target.access());
}

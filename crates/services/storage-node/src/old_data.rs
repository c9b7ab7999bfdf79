//! The jobs that bring the data of earlier releases up to date.

mod domain_index;
mod domain_lists;
mod leftovers;
mod use_watch;

use accounts::AccountRouter;
use jobs::Runner;

use crate::node::Node;

impl Node {
    /// Starts the jobs that work on the groups that this node leads.
    pub(crate) fn spawn_old_data_jobs(&self, runner: &mut Runner, router: &AccountRouter) {
        self.spawn_missing_lists(runner, router);
        self.spawn_leftover_check(runner, router);
    }
}

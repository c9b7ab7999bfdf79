//! Records since when a cluster that an earlier release has founded watches the [use](mailstore::last_use) of its accounts.

use accounts::AccountRouter;
use mailstore::StoreError;
use topology::Command;

use crate::node::Node;

impl Node {
    /// Notes in the topology that uses are recorded from now on, unless it has such a time. The job that records them calls this.
    pub(crate) async fn begin_use_watch(&self, router: &AccountRouter) -> Result<(), StoreError> {
        let Some(access) = router.topology() else {
            return Ok(());
        };
        if access.known().get().is_none_or(|known| known.use_watched_since().is_some()) {
            return Ok(());
        }
        let begun = access.submit_and_learn(&Command::WatchUse(self.store.steady_now())).await?;
        begun.map_err(|rejection| StoreError::Internal(rejection.to_string()))?;
        tracing::info!("the use of accounts is recorded from now on");
        Ok(())
    }
}

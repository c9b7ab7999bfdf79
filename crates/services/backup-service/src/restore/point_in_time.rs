//! Says why a restore from an earlier time has found nothing.

use std::time::Duration;

use mailstore::undelete::PointInTime;

use super::Restorer;
use super::target::Target;

/// A smaller difference between the clocks explains nothing.
const SKEW_MIN: Duration = Duration::from_mins(2);

const NOTHING_THEN: &str = "nothing was restored, because the backup has no such mail at that time. Try another --at: `facteur backup list ADDRESS` \
    shows the times that the backup has, which are wrong if the server's clock was";

impl Restorer {
    pub(super) fn explain_time(&self, target: &mut Target) {
        let Some(at) = self.request.at else { return };
        // The cluster's clock follows a corrected machine's by about an hour a day.
        let store = &self.service.backups.store;
        let steady = store.steady_now();
        let wall = store.environment().now();
        let skew = Duration::from_millis(wall.0.abs_diff(steady.0));
        let is_skewed = matches!(at, PointInTime::At(_)) && skew >= SKEW_MIN;
        if is_skewed {
            let cause = format!(
                "the backup's times are those of the cluster's clock, which is {} minutes {} this machine's; give --at as a time ago, such as 2h",
                skew.as_secs() / 60,
                if steady < wall { "behind" } else { "ahead of" }
            );
            if target.step.messages == 0 {
                target.fail(format!("nothing was restored: {cause}"));
            } else {
                target.note(&cause);
            }
        } else if target.step.messages + target.step.present == 0 && !target.has_failures() {
            target.fail(NOTHING_THEN.to_owned());
        }
    }
}

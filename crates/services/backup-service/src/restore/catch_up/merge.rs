//! The three-way merge of one value.

use crate::restore::target::Target;

/// Returns whether the abandoned history's value is to replace the present one, and lists a conflict if both have changed. `at_fork` is
/// `None` if that state is unknown.
pub(super) fn is_due<T: PartialEq>(
    report: &mut Target,
    what: &str,
    at_fork: Option<&T>,
    abandoned: &T,
    present: &T,
) -> bool {
    if abandoned == present || at_fork == Some(abandoned) {
        return false;
    }
    match at_fork {
        Some(at_fork) if at_fork == present => return true,
        Some(_) => {
            report.conflict(format!("{what}: changed both here and in the backup; the present value stays"))
        }
        None => report.conflict(format!(
            "{what}: differs from the backup, which does not show who changed it; the present value stays"
        )),
    }
    false
}

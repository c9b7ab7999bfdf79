//! Tells the administrator when a new address has made its domain hosted.

use admin_access::UnhostedDomains;
use mailstore::ports::Administration;

use crate::console::Console;

/// Prints a note for each of the domains that is hosted now.
pub(crate) async fn report_hosted(
    unhosted: UnhostedDomains,
    service: &dyn Administration,
    console: &mut Console<'_>,
) {
    for name in unhosted.now_hosted(service).await {
        // A failure to print a note does not fail the command.
        let _ = writeln!(
            console.errors,
            "facteur: {name} is now a hosted domain: all its mail is delivered here"
        );
    }
}

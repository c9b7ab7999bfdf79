//! Finds environment variables that look like settings, but are none.

use crate::layers::{PREFIX, SHORT_VARIABLES};
use crate::nearest::nearest;
use crate::settings::options;

/// The admin commands read this one.
const ADMIN_SOCKET: &str = "FACTEUR_ADMIN_SOCKET";

/// Returns a warning for each such variable of this process.
pub fn ignored_variables() -> Vec<String> {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let mut warnings: Vec<_> = names.filter_map(|name| warning(&name)).collect();
    warnings.sort();
    warnings
}

/// Only a name that resembles a setting gets one: scripts, Compose files and Kubernetes define others with the same prefix.
fn warning(variable: &str) -> Option<String> {
    let written = variable.strip_prefix(PREFIX).filter(|rest| !rest.contains("__"))?;
    if variable == ADMIN_SOCKET || SHORT_VARIABLES.iter().any(|(name, _)| *name == variable) {
        return None;
    }
    let keys: Vec<_> = options().iter().map(|option| option.key().to_uppercase()).collect();
    let flat: Vec<_> = keys.iter().map(|key| key.replace('.', "_")).collect();
    let similar = nearest(written, flat.iter().map(String::as_str));
    let with_section = flat.iter().position(|key| Some(key.as_str()) == similar);
    let without_section = || keys.iter().position(|key| key.ends_with(&format!(".{written}")));
    let meant = keys.get(with_section.or_else(without_section)?)?.replace('.', "__");
    Some(format!(
        "{variable} is ignored; a setting has two underscores after its section, as in {PREFIX}{meant}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_that_resembles_a_setting_names_it() {
        for (variable, meant) in [
            ("FACTEUR_LOG_LEVEL", "FACTEUR_LOG__LEVEL"),
            ("FACTEUR_BACKUP_DESTINATIONS", "FACTEUR_BACKUP__DESTINATION"),
            ("FACTEUR_ROLES", "FACTEUR_SERVER__ROLES"),
        ] {
            assert!(warning(variable).is_some_and(|warning| warning.ends_with(meant)), "{variable}");
        }
        for name in [
            "LOG__LEVEL",
            "DATA_DIR",
            "ADMIN_SOCKET",
            "STOPPED_NODES_FILE",
            "BINARY",
            "NEXT_BINARY",
            "SERVICE_HOST",
            "TOOLS",
        ] {
            assert_eq!(warning(&format!("{PREFIX}{name}")), None);
        }
    }
}

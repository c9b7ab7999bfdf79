//! The settings as a bug report may show them.

use crate::problem::Origin;
use crate::settings::{Settings, options};

/// How the forms begin whose values cannot hold a name, an address or a secret.
const PLAIN_FORMS: [&str; 7] =
    ["true or false", "whole number", "number", "size,", "duration,", "one of ", "list of: one of "];

impl Settings {
    /// Returns the options that are set, one line each. Texts, paths and addresses are withheld.
    pub fn redacted(&self) -> Vec<String> {
        let is_plain = |form: &str| PLAIN_FORMS.iter().any(|plain| form.starts_with(plain));
        let plain: Vec<_> =
            options().iter().filter(|option| is_plain(&option.form)).map(|option| option.key()).collect();
        let set = self.effective().iter().filter(|option| option.origin != Origin::Default);
        let line = |option: &crate::Effective| {
            if plain.iter().any(|key| key == option.key) || ["\"\"", "[]"].contains(&&*option.value) {
                format!("{} = {}", option.key, option.value)
            } else {
                format!("{} = [withheld]", option.key)
            }
        };
        set.map(line).collect()
    }
}

//! The rspamd training endpoints.

use http_client::HttpError;
use rspamd::TrainingEndpoints;
use settings::Settings;

/// Returns the training endpoints, if rspamd is configured.
pub fn training_endpoints(settings: &Settings) -> Result<Option<TrainingEndpoints>, HttpError> {
    settings.rspamd.url.as_deref().map(TrainingEndpoints::of).transpose()
}

/// Returns the problem, if any, that the `settings` crate cannot detect.
pub fn problem(settings: &Settings) -> Option<String> {
    let error = training_endpoints(settings).err()?;
    Some(format!("settings: `rspamd.url`: {error}"))
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    #[test]
    fn endpoints_are_under_the_controller_url() {
        assert!(training_endpoints(&Settings::default()).expect("none").is_none());
        for url in ["http://rspamd:11334", "http://rspamd:11334/"] {
            let training_endpoints = training_endpoints(&settings_of(&[("rspamd.url", url)])).expect("valid");
            let training_endpoints = training_endpoints.expect("a URL");
            assert_eq!(training_endpoints.spam.to_string(), "http://rspamd:11334/learnspam");
            assert_eq!(training_endpoints.ham.to_string(), "http://rspamd:11334/learnham");
        }
        let problem = problem(&settings_of(&[("rspamd.url", "rspamd:11334")]));
        assert!(problem.expect("no URL").contains("`rspamd.url`"));
    }
}

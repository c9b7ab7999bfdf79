//! What the doctor says about API tokens.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use topology::{AdminRole, ApiToken, ApiTokenHash};

use super::{NOW, after, check};

#[test]
fn overdue_tokens_are_named_only_to_administrators() {
    let diagnosis = after(|state, _| {
        for (name, age_days) in [("new", 1_u8), ("portal", 80), ("billing", 91), ("abandoned", 98)] {
            let created = NOW.before(Duration::from_hours(24 * u64::from(age_days)));
            let token = ApiToken {
                name: name.to_owned(),
                hash: ApiTokenHash([age_days; 32]),
                role: AdminRole::SiteAdmin,
                domains: BTreeSet::new(),
                created,
                expires: created.after(Duration::from_hours(24 * 90)),
            };
            Arc::make_mut(&mut state.topology.api_tokens).insert(token.hash, token);
        }
    });
    let public = "the replacement of 2 API tokens is overdue";
    let text = format!("{public}: billing has expired, portal expires in 10 days");
    check(&diagnosis, &[(text.as_str(), "facteur token list")]);
    assert_eq!(diagnosis.problems[0].public_text, public);
}

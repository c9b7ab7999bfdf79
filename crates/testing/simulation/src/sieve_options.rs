//! The Sieve configuration of simulated nodes.

use std::sync::Arc;

use jiff::tz::TimeZone;
use mailstore::subaddress::Delimiters;
use sieve::{Extensions, Options, RunOptions};
use storage_node::{DeliveryFilter, ScannerHeaders, SieveFilter, SieveOptions, SiteScripts};

/// Returns the options of a filter that supports all extensions.
#[must_use]
pub fn sieve_options() -> SieveOptions {
    SieveOptions {
        language: Options { extensions: Extensions::all(), ..Options::default() },
        cache_bytes: 1 << 20,
        run: RunOptions::default(),
        scanner_headers: ScannerHeaders {
            spam_header: "X-Spam-Status".to_owned(),
            spam_score_max: 10.0,
            virus_header: String::new(),
        },
        time_zone: TimeZone::UTC,
        host_name: "mail.example.org".to_owned(),
        delimiters: Delimiters::default(),
        public_account: None,
        name_style: mailstore::name_style::NameStyle::default(),
        subscribes_created: false,
    }
}

/// Returns such a filter, without site scripts.
#[must_use]
pub fn sieve_filter() -> Arc<dyn DeliveryFilter> {
    let options = sieve_options();
    let scripts = SiteScripts::new(None, options.language.clone());
    Arc::new(SieveFilter::new(options, Arc::new(scripts)))
}

//! Metrics of a storage node's reads of content, and of the jobs that yield to them.

use opentelemetry::KeyValue;
use opentelemetry::metrics::Meter;
use replicas::{Content, ReadKind, StoredContent};
use throttle::DiskJob;

const KINDS: [(ReadKind, &str); 3] =
    [(ReadKind::Body, "body"), (ReadKind::Summary, "summary"), (ReadKind::Page, "page")];

/// Registers the metrics.
pub fn observe(meter: &Meter, content: &StoredContent) {
    let counted = content.clone();
    let timed = content.clone();
    let paged = content.clone();
    meter
        .u64_observable_counter("facteur_content_reads")
        .with_callback(move |observer| {
            for (kind, name) in KINDS {
                observer.observe(counted.read_counts().reads(kind), &[KeyValue::new("kind", name)]);
            }
        })
        .build();
    meter
        .f64_observable_counter("facteur_content_read_time")
        .with_callback(move |observer| {
            for (kind, name) in KINDS {
                let seconds = timed.read_counts().time(kind).as_secs_f64();
                observer.observe(seconds, &[KeyValue::new("kind", name)]);
            }
        })
        .build();
    meter
        .u64_observable_counter("facteur_summary_page_hits")
        .with_callback(move |observer| observer.observe(paged.read_counts().page_hits(), &[]))
        .build();
    observe_disk(meter, content);
    let pacer = content.pacer().clone();
    meter
        .f64_observable_counter("facteur_disk_yield_time")
        .with_callback(move |observer| {
            for job in DiskJob::ALL {
                observer.observe(pacer.paused(job).as_secs_f64(), &[KeyValue::new("work", job.name())]);
            }
        })
        .build();
}

/// Registers the reads that reach the disk, and the space that pages take on it.
fn observe_disk(meter: &Meter, content: &StoredContent) {
    let counted = content.clone();
    let timed = content.clone();
    let paged = content.clone();
    meter
        .u64_observable_counter("facteur_content_disk_reads")
        .with_callback(move |observer| observer.observe(counted.read_counts().disk_reads(), &[]))
        .build();
    meter
        .f64_observable_counter("facteur_content_disk_read_time")
        .with_callback(move |observer| observer.observe(timed.read_counts().disk_time().as_secs_f64(), &[]))
        .build();
    meter
        .u64_observable_gauge("facteur_summary_pages")
        .with_callback(move |observer| observer.observe(paged.page_bytes(), &[]))
        .build();
}

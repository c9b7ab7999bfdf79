//! Certificates whose renewal is overdue.

use rpc::CertificateView;

use crate::fix::{Fix, Process, word};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::describe_expiry;

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let of_nodes = cluster.state.reports.values().filter_map(|report| {
        let process = cluster.node_process(report.node);
        Some((process.name.clone(), process, report.certificate.as_ref()?))
    });
    let others = cluster.running().filter(|report| !report.has_role("storage"));
    let of_others =
        others.filter_map(|report| Some((report.name.clone(), report.into(), report.certificate.as_ref()?)));
    let overdue = of_nodes.chain(of_others).filter(|(_, _, end)| end.is_overdue);
    let problems = overdue.map(|(subject, process, end)| {
        let (name, used_for, when) = (&process.name, &end.used_for, describe_expiry(end));
        let text = format!("the certificate of {name} for {used_for} {when}");
        Problem::new(Check::Certificates, &text, renewal(&subject, &process, end))
    });
    problems.collect()
}

/// Returns how to renew the certificate of a process that is named `subject` in the cluster.
fn renewal(subject: &str, process: &Process, end: &CertificateView) -> Fix {
    match end.used_for.as_str() {
        "mail" => process.run(
            "Renew `tls.cert_file` with your ACME client or CA; without that setting, use `facteur pki issue server`. \
             The process loads the new file by itself. Then confirm the expiry date.",
            "config check",
        ),
        "authority" => Fix::new(
            "Rotate the CA, starting on the machine that has `ca.key`.",
            "facteur pki replace authority prepare",
        ),
        role => Fix::new(
            "Reissue it on the machine that has `ca.key`, and copy the certificate and its key to `tls.ca_dir`.",
            format!("facteur pki issue {} {}", word(role), word(subject)),
        ),
    }
}

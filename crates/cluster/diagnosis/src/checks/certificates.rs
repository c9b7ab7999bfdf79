//! Certificates that are rejected, or whose renewal is overdue.

use rpc::CertificateView;

use crate::fix::{Fix, Process, word};
use crate::problem::{Check, Problem};
use crate::verdict::Diagnosis;
use crate::wording::describe_expiry;

pub(super) fn problems(cluster: &Diagnosis) -> Vec<Problem> {
    let of_nodes = cluster
        .state
        .reports
        .values()
        .filter_map(|report| Some((cluster.node_process(report.node), report.certificate.as_ref()?)));
    let others = cluster.running().filter(|report| !report.has_role("storage"));
    let of_others = others.filter_map(|report| Some((report.into(), report.certificate.as_ref()?)));
    let overdue = of_nodes.chain(of_others).filter(|(_, end)| end.is_overdue);
    let problems = overdue.map(|(process, end)| {
        let name = &process.name;
        let used_for = &end.used_for;
        let when = describe_expiry(end);
        let text = format!("the certificate of {name} for {used_for} {when}");
        Problem::new(Check::Certificates, &text, renewal(&process, end))
    });
    problems.collect()
}

/// A proxy that is locked out cannot report, so only the nodes that it calls know of it.
pub(super) fn rejected(cluster: &Diagnosis) -> Vec<Problem> {
    // The finding about that storage node says more.
    if cluster
        .processes
        .iter()
        .flat_map(|process| &process.absences)
        .any(|absence| absence.handshake.is_some())
    {
        return Vec::new();
    }
    let advice = "If the process at that address is not part of this cluster, stop it. A mail host that was off until its \
        certificate expired needs `facteur node invite NAME --role mail` and `facteur join` again, or a certificate issued by hand from \
        this cluster's CA. While you replace the CA, every `ca.pem`, or the chart's `tls.trustBundle`, needs both. Then check again.";
    let problems = cluster.running().filter_map(|process| {
        let peer = process.rejected_certificate.as_ref()?;
        let text = format!("a certificate is rejected between {} and {peer}", Process::from(process).name);
        Some(Problem::new(Check::Certificates, &text, Fix::new(advice, "facteur doctor")))
    });
    problems.collect()
}

/// Returns how to renew the certificate of a process.
fn renewal(process: &Process, end: &CertificateView) -> Fix {
    match end.used_for.as_str() {
        "mail" if process.pod.is_some() => process.run(
            "Renew the Secret of `tls.mailSecret`, or find out why cert-manager has not. If the chart has neither, run \
             `facteur pki secret --renew --directory . | kubectl apply -f -` in the directory that has `ca.key`. Then confirm the \
             expiry date.",
            "config check",
        ),
        "mail" => process.run(
            "Renew `tls.cert_file` with your ACME client or CA. Without that setting, run `facteur pki renew \
             --directory .` in the directory that has `ca.key`, and copy `server.pem` and `server.key` to `tls.ca_dir`. The process \
             loads the new files by itself. Then confirm the expiry date.",
            "config check",
        ),
        "authority" => at_ca("Rotate the CA; each step names the next.", "facteur pki replace authority prepare --directory .".to_owned()),
        _ => renew(process, "The process loads it within a minute."),
    }
}

/// Returns the fix for a storage node whose handshakes fail for this reason.
pub(super) fn reissue_rejected(node: &Process, reason: &str) -> Fix {
    if reason.to_lowercase().contains("expired") {
        return renew(node, "Then restart it.");
    }
    let then = "Its `ca.pem` must be the cluster's too. Then restart it.";
    if node.pod.is_some() {
        return renew(node, then);
    }
    let name = word(&node.name);
    at_ca(
        &format!(
            "Renewal is automatic while a storage node has that key, unless `node refuse` has stopped it. To renew by hand, issue the \
                 certificate, and copy the two files that the command names to `tls.ca_dir` of {name}. {then}"
        ),
        format!("facteur pki issue storage {name} --renew --directory ."),
    )
}

/// Returns how to renew a certificate that the cluster's CA has issued. Typed in the wrong place, the command fails.
fn renew(process: &Process, then: &str) -> Fix {
    match process.pod {
        Some(_) => at_ca(
            &format!(
                "If cert-manager issues it, check its Certificate instead. Otherwise renew the Secret; add `--name` unless that is \
                 `facteur-tls`. {then}"
            ),
            "facteur pki secret --renew --directory . | kubectl apply -f -".to_owned(),
        ),
        None => at_ca(
            &format!(
                "Renew all certificates that are due, and copy the new certificate and key of {} to its `tls.ca_dir`. {then}",
                word(&process.name)
            ),
            "facteur pki renew --directory .".to_owned(),
        ),
    }
}

fn at_ca(advice: &str, command: String) -> Fix {
    Fix {
        on: Some("the CA's machine".to_owned()),
        ..Fix::new(format!("Change to the directory that has `ca.key`. {advice}"), command)
    }
}

//! The notices in French.

use super::{Access, AccessNotice};

pub(super) fn notice(access: &Access<'_>, client: Option<&str>) -> AccessNotice {
    let (subject, change) = match access {
        Access::AppPassword(name) => (
            "Un mot de passe d’application a été ajouté à votre compte",
            format!("Le mot de passe d’application «\u{a0}{name}\u{a0}» a été ajouté à votre compte"),
        ),
        Access::Forward(targets) => (
            "Votre courrier est désormais transféré",
            format!("Un transfert de votre courrier vers {targets} a été mis en place"),
        ),
        Access::Download => (
            "Votre courrier est en cours de téléchargement",
            "Un téléchargement de tout votre courrier a été lancé".to_owned(),
        ),
    };
    let lasting =
        if access.outlives_password() { ", et un nouveau mot de passe n’y changera rien" } else { "" };
    let origin = client.map(|address| format!(", depuis l’adresse IP {address}"));
    let text = format!(
        "{change}{}.\n\nSi c’était vous, vous n’avez rien à faire.\n\nSinon, quelqu’un d’autre peut utiliser votre compte{lasting}. \
         Ouvrez la page de votre compte et choisissez «\u{a0}Quelqu’un utilise mon compte\u{a0}», ou \
         demandez à votre assistance de le sécuriser.",
        origin.unwrap_or_default()
    );
    let subject = subject.to_owned();
    AccessNotice { subject, text }
}

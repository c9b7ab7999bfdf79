"""A French help desk works through the tickets of the demo's customers."""

import email.policy
import re

import pytest
from monitoring.demo import wait_until
from playwright.sync_api import expect

from .server import Server
from .visitor import Visitor

ENGLISH = re.compile(r"\b(the|is|not|with|wrong|added|changed|created|disabled|keeps|to)\b")


@pytest.fixture
def locale() -> str:
    """Overrides the browser's language."""
    return "fr-FR"


@pytest.fixture
def desk(visitor: Visitor, server: Server, domain: str) -> Visitor:
    """A member of the site's help desk."""
    visitor.log_in_staff(server.token(domain, "help-desk"))
    return visitor


@pytest.mark.long
def test_stolen_account_is_found_and_secured(desk: Visitor, server: Server) -> None:
    luc = "luc.bernard@brasserie.example"
    server.deliver(luc)
    forwarded = server.directory / "outgoing"
    wait_until(lambda: any("collector@" in file.read_text() for file in forwarded.glob("*.eml")), 60, "the forward")
    desk.find("luc@brasserie.example")
    desk.follow("luc.bernard")
    desk.sees("Échec de connexion", "mot de passe incorrect", "203.0.113.66", "Transféré vers", "collector@")
    desk.sees("Ce compte a peut-être été volé", "Connexion suspecte")
    desk.press("Sécuriser le compte")
    desk.answer("Sécuriser le compte", about=luc)
    desk.take_code("Fermer")
    expect(desk.main.locator(".verdict")).to_have_count(0)
    desk.tab("Historique")
    desk.sees("transfert vers collector@thief.example désactivé", "Mail sync désactivé")
    for name in desk.page.locator(".tabs a").all_inner_texts():
        desk.tab(name)
        assert not ENGLISH.findall(desk.main.inner_text())
    assert desk.page.evaluate("document.documentElement.lang") == "fr-FR"


def test_full_account_gets_space_and_deleted_mail_returns(desk: Visitor, server: Server) -> None:
    desk.find("ines.costa@studio.example")
    desk.sees("Le compte est plein", "Mio")
    desk.follow("Voir ce qui prend de la place")
    desk.press("Vider la corbeille")
    expect(desk.dialog).to_contain_text(re.compile(r"Cela libère 8,1\sMio"))
    desk.answer("Retirer du courrier")
    desk.sees("Boîte de réception", "Corbeille/Old shoots")
    assert not re.findall("INBOX|Trash", desk.main.inner_text())
    desk.tab("Historique")
    desk.main.get_by_label("Dossier", exact=True).fill("Corbeille/Old shoots")
    desk.press("Filtrer")
    expect(desk.main.locator("tbody")).to_contain_text("Corbeille/Old shoots")
    server.deliver("ines.costa@studio.example")
    anne = "anne.martin@brasserie.example"
    before = server.messages(anne)
    desk.find(anne)
    desk.tab("Courrier supprimé")
    desk.press("Tout restaurer")
    desk.answer("Restaurer")
    assert server.messages(anne) > before


@pytest.mark.long
def test_errors_are_french_and_fit_a_phone(visitor: Visitor, server: Server, anna: str) -> None:
    visitor.page.set_viewport_size({"width": 360, "height": 800})
    visitor.log_in_user(anna, "faux")
    expect(visitor.page.get_by_role("alert")).to_contain_text("Identifiant ou mot de passe incorrect")
    visitor.log_in_user(anna)
    visitor.task("Absence")
    visitor.press("Définir une réponse")
    visitor.answer("Enregistrer", {"Texte": "Absente", "Début": "2099-02-01T09:00", "Fin": "2099-01-01T09:00"})
    expect(visitor.dialog.get_by_role("alert")).to_contain_text("La fin ne suit pas le début")
    visitor.audit()
    visitor.log_in_staff(server.site_token, f"/find/{anna}")
    visitor.audit_tabs()


@pytest.mark.long
def test_notice_of_a_new_app_password_is_in_french_and_names_the_provider(
    visitor: Visitor, server: Server, anna: str
) -> None:
    visitor.log_in_user(anna)
    visitor.task("Configurer un appareil")
    visitor.press("Ajouter un mot de passe d\u2019application")
    visitor.dialog.get_by_label("Nom", exact=True).fill("tablette")
    visitor.page.keyboard.press("Enter")
    with server.imap(anna, visitor.take_code("Fermer")) as imap:
        imap.select()
        notice = email.message_from_bytes(imap.fetch("*", "BODY[]")[1][0][1], policy=email.policy.default)
    assert re.fullmatch(r"\[.+\] Un mot de passe d.application a été ajouté à votre compte", notice["subject"])
    assert "tablette" in notice.get_content() and not ENGLISH.findall(notice.get_content())

"""Roundcube's password plugin changes a password through the REST API, with the settings of the manual."""

from environment import PASSWORD, USER
from rest_api import AUTHORITY, URL, Client, audited
from roundcube import Browser, Roundcube

NEW = "Grüße & 100% +plums"
SETTINGS = {
    "plugins": ["password"],
    "password_driver": "httpapi",
    "password_confirm_current": True,
    "password_charset": "UTF-8",
    "password_httpapi_url": f"{URL}/v1/me/password",
    "password_httpapi_method": "POST",
    "password_httpapi_var_user": "username",
    "password_httpapi_var_curpass": "current_password",
    "password_httpapi_var_newpass": "new_password",
    "password_httpapi_expect": None,
    "password_http_client": {"verify": AUTHORITY},
}


def change(browser, new):
    fields = {"_curpasswd": PASSWORD, "_newpasswd": new, "_confpasswd": new}
    return browser.page({"_task": "settings", "_action": "plugin.password-save"}, fields)


with Roundcube(**SETTINGS) as roundcube:
    browser = Browser(roundcube)
    assert "Could not save new password" in change(browser, "password1")
    assert "Successfully saved" in change(browser, NEW)
    Browser(roundcube, password=NEW)
Client(auth=(USER, PASSWORD))(401, "GET /me/app-passwords")
audited(actor=USER, via="login", action="account_set_secret", result="ok")

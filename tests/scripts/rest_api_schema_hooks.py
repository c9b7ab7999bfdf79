"""Hooks that `rest_api_schema.py` gives to Schemathesis."""

import os
from pathlib import Path
from urllib.parse import unquote

import schemathesis

PROTECTED = os.environ["PROTECTED"].split()
DESTRUCTIVE = {
    "DELETE /v1/tokens/{name}": "name",
    "DELETE /v1/accounts/{account}": "account",
    "POST /v1/accounts/{account}/rename": "account",
}


@schemathesis.hook
def before_call(context, case, kwargs):
    """Protects the token and the account without which later requests would only be refused."""
    name = DESTRUCTIVE.get(case.operation.label)
    if name and case.path_parameters and unquote(str(case.path_parameters.get(name))) in PROTECTED:
        case.path_parameters[name] = "spare@example.com"


@schemathesis.hook
def after_call(context, case, response):
    if response.status_code < 300 and case.method.upper() == case.operation.method.upper():
        with Path("succeeded").open("a") as file:
            print(case.operation.label, file=file)

"""Connects the library jmapc to the account."""

import os

from environment import HOST, PASSWORD, USER
from jmapc import Client, Email, EmailAddress, EmailBodyPart, EmailBodyValue
from jmapc.methods import CustomMethod, EmailSet, MailboxGet

VACATION = "urn:ietf:params:jmap:vacationresponse"


class Jmap(Client):
    """A client that trusts only the test CA."""

    def __init__(self):
        os.environ["REQUESTS_CA_BUNDLE"] = os.environ["AUTHORITY"]
        super().__init__(f"{HOST}:{os.environ['JMAP_PORT']}", auth=(USER, PASSWORD))

    def call(self, method):
        """Makes one call, which must succeed, and returns its response."""
        return self.request(method, raise_errors=True, single_response=True)

    def mailboxes(self):
        """Returns the mailboxes by role."""
        return {mailbox.role: mailbox for mailbox in self.call(MailboxGet(ids=None)).data}

    def save_draft(self, text, **properties):
        """Creates a draft and returns its ID."""
        draft = Email(
            mailbox_ids={self.mailboxes()["drafts"].id: True},
            keywords={"$draft": True},
            mail_from=[EmailAddress(email=USER)],
            body_values={"text": EmailBodyValue(value=text)},
            text_body=[EmailBodyPart(part_id="text", type="text/plain")],
            **properties,
        )
        response = self.call(EmailSet(create={"draft": draft}))
        assert not response.not_created, response
        return response.created["draft"].id

    def vacation(self, verb, **arguments):
        """Calls a method of VacationResponse, for which jmapc has no class."""
        method = CustomMethod(data={"accountId": self.account_id, **arguments})
        method.jmap_method = f"VacationResponse/{verb}"
        method.using = {VACATION}
        return self.call(method).data

"""Only a connection on which the server answered everything is free of server faults."""

from wire_log import server_faults

GREETING = "S: * OK Ready"
IDLING = [GREETING, "C: a LOGIN alice secret", "S: a OK Done", "C: b IDLE", "S: + Waiting"]

CASES = [
    ([GREETING], []),
    (IDLING, []),
    ([*IDLING, "C: DONE", "S: b OK Done"], []),
    ([*IDLING, "C: c SELECT INBOX", "C: DONE", "S: b OK Done", "S: c OK Done"], []),
    ([], ["no greeting"]),
    (["S: * BYE Busy"], ["S: * BYE Busy", "no greeting"]),
    (IDLING[:2], ["no response to C: a LOGIN alice secret"]),
    (IDLING[:4], ["no response to C: b IDLE"]),
    ([*IDLING, "C: DONE"], ["no response to C: b IDLE"]),
    ([*IDLING, "C: c SELECT INBOX", "S: b OK Done"], ["no response to C: c SELECT INBOX"]),
    ([GREETING, "C: a NOOP", "S: ab OK Done"], ["no response to C: a NOOP"]),
    ([GREETING, "C: a NOOP", "S: a NO Later"], ["S: a NO Later", "no response to C: a NOOP"]),
    ([*IDLING, "C: DONE", "S: b OK Done", "C: DONE", "S: * BAD Unknown"], ["S: * BAD Unknown"]),
    ([*IDLING, "S: * BYE Closing"], ["S: * BYE Closing"]),
    ([GREETING, "S: (closed)"], ["S: (closed)"]),
    ([*IDLING, "C: DONE", "C:  SELECT INBOX", "C: DONE", "S: b OK Done", "S: * BAD No tag"], []),
    ([*IDLING, "C: c SELECT INBOX", "C: ELECT INBOX", "S: b OK Done", "S: c OK Done", "S: ELECT BAD Unknown"], []),
    ([*IDLING, "C: cDONE", "S: b BAD Expected DONE"], []),
    ([*IDLING, "C: c SELECT INDONE", "S: b OK Done", "S: c NO Unknown mailbox"], []),
    ([GREETING, "C: a NOOP", "C:  SELECT INBOX", "S: * BAD No tag"], ["no response to C: a NOOP"]),
    ([GREETING, "S: * BYE Closing", "C:  SELECT INBOX"], ["S: * BYE Closing"]),
]

for lines, expected in CASES:
    assert server_faults(lines) == expected, f"{server_faults(lines)} instead of {expected} for {lines}"

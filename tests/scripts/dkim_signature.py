"""Signs or verifies the message on standard input with dkimpy (RFC 6376), without DNS.

usage: dkim_signature.py sign PRIVATE_KEY | verify PUBLIC_KEY
"""

import base64
import sys
from pathlib import Path

import dkim

action, key_file = sys.argv[1:]
key = Path(key_file).read_bytes()
message = sys.stdin.buffer.read()

if action == "sign":
    # The simple algorithms tolerate no change, not even of white space.
    field = dkim.sign(message, b"test", b"example.net", key, canonicalize=(b"simple", b"simple"))
    sys.stdout.buffer.write(field + message)
else:
    record = b"v=DKIM1; k=rsa; p=" + base64.b64encode(key)
    is_valid = dkim.verify(message, dnsfunc=lambda _name, **_options: record)
    print("pass" if is_valid else "fail")

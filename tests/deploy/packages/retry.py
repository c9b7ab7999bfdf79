"""The retry policy: only tests of a third-party client or container tool are retried, and only once.

`pytest -rR` lists them as RERUN. A test that merely uses a container to test Facteur is not retried.
"""

import pytest

# The message for assertions about stored mail. No tool can be blamed for their failure, so it is final.
MAIL_DIFFERS = "mail was lost, changed or duplicated"

# A marked test must not depend on what its first attempt left behind.
third_party = pytest.mark.flaky(reruns=1, rerun_except=MAIL_DIFFERS)

"""Runs Debian's getmail without the race in its local delivery.

getmail forks to write each message, then waits for SIGCHLD. If the child exits first, it misses the signal and hangs
for a minute. Its protocol code is unchanged.
"""

import os
import runpy

from getmailcore.baseclasses import ForkingBase

ForkingBase._prepare_child = lambda _: None
ForkingBase._wait_for_child = lambda _, pid: os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
runpy.run_path("/usr/bin/getmail", run_name="__main__")

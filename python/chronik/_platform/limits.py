"""The bounds of the waits that depend on the operating system."""

# The polling intervals for waits that Ctrl-C cannot interrupt on Windows.
EVENT_POLL_SECONDS = 0.1
PIPE_POLL_SECONDS = 0.01
# How long the program that lists the sockets of a process may take.
PORT_LOOKUP_SECONDS = 10.0

"""The polling intervals for waits that Ctrl-C cannot interrupt on Windows."""

EVENT_POLL_SECONDS = 0.1
PIPE_POLL_SECONDS = 0.01

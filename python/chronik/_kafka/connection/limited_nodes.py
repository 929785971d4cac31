"""The addresses of nodes in this process that emulate an older Kafka release.

``Connection`` sends fixed request versions so that one call is exactly one request. At these addresses it must first
query the supported versions with ApiVersions.
"""

from typing import Final

addresses: Final[set[str]] = set()

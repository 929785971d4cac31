"""The ``kafka_version`` option, which is a validated shorthand for the broker setting ``chronik.kafka.version``."""

from typing import Final, get_args

from ..errors import InvalidTypeError, InvalidValueError
from .option_types import KafkaVersion

SETTING: Final = "chronik.kafka.version"
RELEASES: Final[tuple[str, ...]] = get_args(KafkaVersion)


def settings_for_kafka_version(version: object, config: dict[str, str]) -> dict[str, str]:
    """Returns the broker setting that selects the Kafka release ``version``. Raises if ``config`` selects another."""
    __tracebackhide__ = True  # pytest would show the passwords in `config`
    if version is None:
        return {}
    expected = f"expected one of {', '.join(map(repr, RELEASES))}"
    if not isinstance(version, str):
        raise InvalidTypeError(f"kafka_version={version!r} is not a str; {expected}")
    if version not in RELEASES:
        release = ".".join(version.split(".")[:2])
        hint = f"; omit the patch version and pass {release!r}" if release in RELEASES else ""
        raise InvalidValueError(f"kafka_version={version!r} is not a supported Kafka release; {expected}{hint}")
    if config.get(SETTING, version).strip() != version:
        raise InvalidValueError(
            f"kafka_version={version!r} contradicts config[{SETTING!r}]={config[SETTING]!r}; pass only one of them"
        )
    return {SETTING: version}

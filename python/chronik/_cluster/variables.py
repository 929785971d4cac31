"""The variables of Kafka's container images. The extension translates them with the code of ``chronik-server``."""

from .._chronik import setting_name, translate_settings

__all__ = ["setting_name", "translate_settings"]

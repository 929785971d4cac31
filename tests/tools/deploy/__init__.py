"""Runs systemd, Podman and Kubernetes in private namespaces, for the tests in `tests/deploy`."""

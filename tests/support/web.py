"""An HTTP client for the web UI, JSON API and metrics of a cluster or a server."""

import base64
import http.client
import json
import ssl
from dataclasses import dataclass
from urllib.parse import urlencode, urlsplit

from prometheus_client.parser import text_string_to_metric_families


@dataclass
class WebClient:
    url: str
    context: ssl.SSLContext | None = None
    authorization: str | None = None

    def with_credentials(self, user, password):
        return WebClient(self.url, self.context, f"Basic {base64.b64encode(f'{user}:{password}'.encode()).decode()}")

    def request(self, path, method="GET", headers=None, body=None):
        """Sends a request and returns the status, the headers and the body text of the response."""
        address = urlsplit(self.url).netloc
        if self.context is None:
            connection = http.client.HTTPConnection(address, timeout=60)
        else:
            connection = http.client.HTTPSConnection(address, timeout=60, context=self.context)
        auth_headers = {"Authorization": self.authorization} if self.authorization else {}
        try:
            connection.request(method, path, body, auth_headers | (headers or {}))
            response = connection.getresponse()
            return response.status, response.headers, response.read().decode()
        finally:
            connection.close()

    def status(self, path, **headers):
        return self.request(path, headers={name.replace("_", "-"): value for name, value in headers.items()})[0]

    def api(self, endpoint, /, **query):
        status, _, text = self.request(f"/api/{endpoint}?{urlencode(query)}")
        assert status == 200, text
        return json.loads(text)

    def scrape(self) -> Scrape:
        status, _, text = self.request("/metrics")
        assert status == 200, text
        return Scrape(list(text_string_to_metric_families(text)))


@dataclass
class Scrape:
    families: list

    def values(self, name, **labels):
        required_labels = {label: str(value) for label, value in labels.items()}.items()
        samples = (sample for family in self.families for sample in family.samples)
        return [sample.value for sample in samples if sample.name == name and required_labels <= sample.labels.items()]

    def sum(self, name: str, **labels: object) -> float:
        return sum(self.values(name, **labels))

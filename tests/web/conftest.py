"""Browser fixtures: Playwright with the Chromium on PATH, or the one that the CHROMIUM environment variable names.

A test fails if one of its pages throws an exception or writes an error to the console.
"""

import os
import re
import shutil
from collections.abc import Callable, Generator
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect, sync_playwright

WAIT_MS = 30_000
DISABLED_FEATURES = [
    # With these, each new window starts renderers that no test uses, most of them for the address bar.
    *("PreloadTopChromeWebUI", "SpareRendererForSitePerProcess", "WebUIOmniboxAimPopup", "WebUIOmniboxPopup"),
    # Playwright disables these too, but Chromium reads only the last list.
    *("AimEnabled", "AvoidUnnecessaryBeforeUnloadCheckSync", "DestroyProfileOnBrowserClose"),
    *("HttpsFirstBalancedModeAutoEnable", "HttpsUpgrades", "LensOverlay", "MediaRouter", "NetworkTimeServiceQuerying"),
    *("OptimizationHints", "PaintHolding", "PreconnectToSearch"),
]
FLAGS = [
    "--disable-background-networking",
    "--disable-component-update",
    f"--disable-features={','.join(DISABLED_FEATURES)}",
    "--disable-gpu",
    "--disable-quic",
    "--disable-sync",
    "--no-first-run",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1",
]


def find_chromium() -> str | None:
    names = [os.environ["CHROMIUM"]] if "CHROMIUM" in os.environ else ["chromium", "chromium-browser", "google-chrome"]
    return next(filter(None, map(shutil.which, names)), None)


# The scope is not "session" because Playwright keeps an event loop running in this thread, which would conflict with
# the event loops that other test modules start.
@pytest.fixture(scope="module")
def chromium() -> Generator[Browser]:
    executable = find_chromium()
    if executable is None:
        pytest.skip("no Chromium on PATH; install it (sudo apt-get install chromium), or name it: export CHROMIUM=...")
    expect.set_options(timeout=WAIT_MS)
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=executable, args=FLAGS)
        yield browser
        browser.close()


@pytest.fixture
def new_page(chromium: Browser) -> Generator[Callable[..., Page]]:
    """Yields a function that opens a page with the options of Playwright's `new_context`.

    Its `expected` argument is a regular expression for page errors that should not fail the test.
    """
    pages: list[Page] = []
    errors: list[str] = []

    def open_page(*, expected: str | None = None, **options: Any) -> Page:
        def report(text: str) -> None:
            if expected is None or not re.search(expected, text):
                errors.append(text)

        opened = chromium.new_context(**{"locale": "en-US", "timezone_id": "UTC"} | options).new_page()
        opened.set_default_timeout(WAIT_MS)
        opened.on("pageerror", lambda error: report(error.stack or error.message))
        opened.on("console", lambda message: report(message.text) if message.type == "error" else None)
        pages.append(opened)
        return opened

    yield open_page
    for opened in pages:
        opened.context.close()
    assert not errors, "\n".join(["the page reported errors:", *errors])


@pytest.fixture
def page(new_page: Callable[..., Page]) -> Page:
    return new_page()

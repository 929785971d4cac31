"""A real browser for the tests of pages: Playwright with the Chromium on PATH, or the one that CHROMIUM names.

A test fails if one of its pages throws or writes an error to the console.
"""

from __future__ import annotations

import os
import re
import shutil
from collections.abc import Callable, Generator
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect, sync_playwright

WAIT_MS = 30_000
FLAGS = [
    "--disable-background-networking",
    "--disable-component-update",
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


# Not for the session: Playwright keeps an event loop running in this thread, and other files start their own.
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
    """Opens pages with the options of Playwright's `new_context`; `expected` is a pattern of errors to let pass."""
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

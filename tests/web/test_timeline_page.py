"""The timeline page in Chromium, with synthetic events at known positions and with the events of a real cluster."""

import json
import re

import pytest
from playwright.sync_api import Page, expect

import chronik
from chronik._cluster import timeline
from chronik.testing import Connection, History
from chronik.testing.history import log_of
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended(reason="needs Chromium")

END_MS = 1000
MARGIN_PX = 12
WAIT_FOR_PAINT = "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))"


def event(kind, ms, **fields):
    return {"kind": kind, "at_us": int(ms * 1000), **fields}


def request_event(ms, client, api, topic=None, node=1, **fields):
    partitions = [{"topic": topic, "partition": 0, "offset": 7, "records": 2}] if topic else []
    end_us = int(ms * 1000) + 20_000
    return event("request", ms, end_us=end_us, node=node, client=client, api=api, partitions=partitions, **fields)


def leader(ms, node, epoch, topic="orders", partition=0):
    return event("leader", ms, node=node, topic=topic, partition=partition, epoch=epoch, leads=True, in_sync=[1, 2])


STEPS = [{"at_us": 405_000, "text": "delayed by the test"}]
SAMPLE_EVENTS = [
    leader(0, 1, 1),
    leader(600, 2, 2),
    event("node", 500, node=1, state="down", text="kill"),
    event("fault", 300, text="cut between nodes 1 and 2", end_us=700_000),
    event("mark", 50, text="order paid"),
    event("log", 550, node=2, level="WARN", text="peer is down"),
    event("members", 220, node=1, group="billing", generation=1, members=[{"id": "m-1", "client": "biller"}]),
    event("member", 100, node=2, group="audit", id="m-2", client="auditor", present=True),
    event("member", 350, node=2, group="audit", id="m-2", present=False),
    event("transaction", 100, node=2, transaction="pay", state="Ongoing", producer_id=4, producer_epoch=0),
    event("transaction", 450, node=2, transaction="pay", state="CompleteAbort", producer_id=4, producer_epoch=0),
    event("schema", 150, node=2, subject="orders-value", change="registered", version=2, id=7),
    request_event(100, "shop", "Produce", "orders"),
    request_event(400, "shop", "Produce", "orders", error="NOT_LEADER_OR_FOLLOWER", steps=STEPS),
    request_event(200, "biller", "JoinGroup", group="billing", error="MEMBER_ID_REQUIRED"),
    request_event(800, "biller", "Fetch", "payments", node=2),
    event("failure", 990, text="test failed: assert 1 == 2", details="test_shop.py:7"),
]


@pytest.fixture
def show_timeline(page, tmp_path):
    def open_events(events, *, histories=(), extra="", **header):
        lines = map(json.dumps, [{"kind": "timeline", "end_us": END_MS * 1000, **header}, *events])
        logs = map(log_of, histories)
        path = timeline.write_events(tmp_path / "page.html", "\n".join([*lines, extra]), 0, histories=logs)
        page.goto(path.as_uri())
        return page

    return open_events


def coordinates(page: Page, lane: str, ms: float, track: str = "") -> tuple[float, float]:
    """Returns the page coordinates of time `ms` in the first row of a track. Valid only when fully zoomed out."""
    row = page.locator(f'.lane[title="{lane}"] small', has_text=track).first
    row.evaluate("(row) => row.scrollIntoView({block: 'nearest'})")
    page.evaluate(WAIT_FOR_PAINT)
    box = page.locator("#canvas").bounding_box()
    return box["x"] + MARGIN_PX + (box["width"] - 2 * MARGIN_PX) * ms / END_MS, row.bounding_box()["y"] + 5


def expect_text(page: Page, selector: str, *texts: str) -> None:
    expect(page.locator(selector)).to_be_visible()
    for text in texts:
        expect(page.locator(selector)).to_contain_text(text)


def test_each_event_is_drawn_in_its_lane_at_its_time_with_a_tooltip(show_timeline):
    page = show_timeline(SAMPLE_EVENTS)
    for position, texts in {
        ("Test steps", 50): ["order paid"],
        ("Faults", 650): ["cut between nodes 1 and 2", "for 400.0 ms"],
        ("Elections", 600): ["node 2 becomes leader of orders/0", "no leader for100.0 ms"],
        ("node 1", 250, "leader of"): ["leader of orders/0", "for 500.0 ms"],
        ("node 1", 900, "state"): ["node 1 is down"],
        ("node 2", 550, "log"): ["WARN peer is down"],
        ("node 2", 810, "requests"): ["Fetch payments/0", "offset 7, records 2"],
        ("billing", 210, "rebalances"): ["generation 1, 1 member", "for 20.0 ms"],
        ("audit", 200, "members"): ["auditor is a member", "for 250.0 ms"],
        ("pay", 300): ["aborted", "for 350.0 ms"],
        ("orders-value", 150): ["orders-value: version 2 registered", "schema ID7"],
        ("shop", 410): ["NOT_LEADER_OR_FOLLOWER", "after 5.0 msdelayed by the test", "leader node 1", "faultcut"],
    }.items():
        page.mouse.move(*coordinates(page, *position))
        expect_text(page, "#tip", *texts)
    page.mouse.move(*coordinates(page, "shop", 700))
    expect(page.locator("#tip")).to_be_hidden()
    page.click("#findings button")
    expect_text(page, "#story", "assert 1 == 2", "test_shop.py:7")


def lane_names(page: Page) -> list[str]:
    return page.locator(".lane b").all_text_contents()


def test_a_topic_has_its_own_writes_reads_and_errors(show_timeline):
    mixed = [
        {"topic": "orders", "partition": 0, "records": 3},
        {"topic": "bills", "partition": 1, "records": 1, "error": "MESSAGE_TOO_LARGE"},
    ]
    page = show_timeline(
        [
            leader(0, 1, 1, "orders.dlq"),
            leader(0, 1, 1, "__consumer_offsets"),
            request_event(100, "shop", "Produce", error="MESSAGE_TOO_LARGE") | {"partitions": mixed},
            request_event(500, "biller", "Fetch", "orders"),
            request_event(700, "biller", "Fetch", "orders", closed="the connection was closed by the test"),
        ]
    )
    assert lane_names(page) == ["bills", "orders", "orders.dlq", "biller", "shop", "node 1"]
    for topic, tracks in {"bills": ["errors"], "orders": ["writes", "reads", "errors"]}.items():
        expect(page.locator(f'.lane[title="{topic}"] small')).to_have_text(tracks)
    expect_text(page, '.lane[title="orders.dlq"]', "no activity")
    for position, text in {
        ("orders", 110, "writes"): "orders/0records 3",
        ("orders", 510, "reads"): "Fetch orders/0",
        ("orders", 710, "errors"): "no response",
        ("bills", 110, "errors"): "Produce bills/1: MESSAGE_TOO_LARGE",
    }.items():
        page.mouse.move(*coordinates(page, *position))
        expect_text(page, "#tip", text)


@pytest.mark.parametrize("clients", [["a"], ["a", "b"]])
def test_a_cut_fetch_is_listed_after_the_kill_that_cut_it(show_timeline, clients):
    cut = {"end_us": 500_100, "closed": "the connection ended or the node stopped"}
    fetches = [request_event(100, client, "Fetch", "orders") | cut for client in clients]
    kill = [event("fault", 500, text="kill of node 1"), event("node", 501, node=1, state="down", text="kill")]
    page = show_timeline([*fetches, *kill])
    expect(page.locator("#list span")).to_contain_text(["kill of node 1", "Fetch orders/0: no response"])


def test_errors_of_different_topics_are_listed_separately(show_timeline):
    page = show_timeline(
        [request_event(number, "shop", "Produce", f"topic-{number}", error="INVALID_RECORD") for number in (1, 2)]
    )
    expect(page.locator("#list span")).to_contain_text(["topic-1/0: INVALID_RECORD", "topic-2/0: INVALID_RECORD"])


@pytest.mark.parametrize("more_topics", [0, 3, 500])
def test_topics_groups_and_clients_are_on_the_first_screen(show_timeline, page, more_topics):
    page.set_viewport_size({"width": 1300, "height": 800})
    show_timeline(
        [*SAMPLE_EVENTS, *(request_event(5, "shop", "Produce", f"a-{number}") for number in range(more_topics))]
    )
    for name in ("orders", "billing", "shop"):
        expect(page.locator(f'.lane[title="{name}"]')).to_be_in_viewport(ratio=0.9)
    headings = page.locator("#lanes h2").all_text_contents()
    assert headings == ["Run", "Topics", "Groups", "Clients", "Transactions", "Schemas", "Nodes"]
    if more_topics == 500:
        assert "491 other topics" in lane_names(page)
        page.select_option("#topic", "a-499")
        expect_text(page, '.lane[title="a-499"]', "writes")


def test_a_lasting_fault_shows_its_duration(show_timeline):
    page = show_timeline([event("fault", 100, text="delay of 5 ms", end_us=400_000)])
    page.click("#list >> text=delay of 5 ms")
    expect_text(page, "#story", "for 300.0 ms")


def test_filters_restrict_the_lanes_and_the_event_list(show_timeline):
    page = show_timeline(SAMPLE_EVENTS)
    for name, value, shown, gone in [
        ("topic", "payments", "1 request", "shop"),
        ("group", "billing", "2 requests", "audit"),
        ("client", "shop", "2 requests", "biller"),
    ]:
        expect_text(page, "#lanes", gone)
        page.select_option(f"#{name}", value)
        expect_text(page, "#shown", shown)
        expect(page.locator("#lanes")).not_to_contain_text(gone)
        page.select_option(f"#{name}", "")
    page.fill("#search", "PEER")
    expect(page.locator("#list span")).to_have_text(["WARN peer is down"])
    page.fill("#search", "")
    page.check("#errors")
    expect(page.locator("#list span")).to_have_text([re.compile("NOT_LEADER_OR_FOLLOWER")])


def test_a_search_finds_the_reads_at_followers_with_their_durations(show_timeline):
    reads = [request_event(100, f"reader-{node}", "Fetch", "orders", node=node) for node in (1, 2)]
    page = show_timeline([leader(0, 1, 1), *reads])
    page.fill("#search", "follower")
    expect(page.locator("#list small")).to_have_text(["reader-2 at follower 2, 20.0 ms"])


def test_zoom_by_keys_and_pointer(show_timeline):
    def assert_visible_range(begin, end):
        page.evaluate(WAIT_FOR_PAINT)
        times = [float(time) for time in re.findall(r"[\d.]+", page.inner_text("#range"))]
        assert times == pytest.approx([begin, end], abs=0.003)

    def drag(begin, end):
        page.mouse.move(*begin)
        page.mouse.down()
        page.mouse.move(*end)
        page.mouse.up()

    page = show_timeline(SAMPLE_EVENTS)
    page.mouse.click(*coordinates(page, "shop", 110))
    for key, begin, end in [("ArrowRight", 0, 1), ("Enter", 0.39, 0.43), ("-", 0.38, 0.46), ("0", 0, 1)]:
        page.keyboard.press(key)
        assert_visible_range(begin, end)
    page.keyboard.press("ArrowUp")
    expect_text(page, "#story", "JoinGroup billing")
    left, middle = coordinates(page, "shop", 250), coordinates(page, "shop", 500)
    y = page.locator("#overview").bounding_box()["y"] + 10
    drag((left[0], y), (middle[0], y))
    assert_visible_range(0.25, 0.5)
    drag(middle, left)
    assert_visible_range(0.3125, 0.5625)
    page.click("#all")
    page.mouse.move(*middle)
    page.keyboard.down("Control")
    page.mouse.wheel(0, -100)
    expect_text(page, "#range", "0.16", "0.83")


def test_page_supports_both_color_schemes_and_a_phone_screen(show_timeline):
    page = show_timeline(SAMPLE_EVENTS)
    page.set_viewport_size({"width": 390, "height": 800})
    seen = set()
    for scheme in ("dark", "light"):
        page.emulate_media(color_scheme=scheme)
        page.evaluate(WAIT_FOR_PAINT)
        seen.add(page.locator("#canvas").evaluate("(canvas) => canvas.toDataURL()"))
    assert len(seen) == 2
    assert page.evaluate("document.documentElement.scrollWidth") <= 390
    x = page.locator("#canvas").bounding_box()["x"]
    page.locator('.lane[title="shop"]').scroll_into_view_if_needed()
    page.evaluate(WAIT_FOR_PAINT)
    width = page.locator("#canvas").bounding_box()["width"] - 2 * MARGIN_PX
    page.mouse.click(x + MARGIN_PX + width * 0.41, page.locator('.lane[title="shop"]').bounding_box()["y"] + 12)
    expect_text(page, "#story", "NOT_LEADER_OR_FOLLOWER")


def test_names_are_escaped_and_no_external_resource_is_loaded(show_timeline, page):
    name = "</script><!--<em>x</em>"
    loaded = []
    page.on("request", lambda page_request: loaded.append(page_request.url))
    show_timeline(
        [request_event(1, name, "Produce", name, group=name, error=name), event("failure", 2, text=name)], title=name
    )
    page.locator("#list button").first.click()
    for selector in ("#title", "#findings", "#lanes", "#story", "#list", "#topic", "#group", "#client"):
        expect_text(page, selector, name)
    assert page.locator("em").count() == 0
    assert loaded == [page.url]


def test_large_run_is_summarized_and_reports_what_is_omitted(show_timeline):
    events = [leader(0, 1 + number % 2, 1, f"topic-{number // 5}", number % 5) for number in range(5000)]
    events += [request_event(number / 25, f"client-{number % 250}", "Fetch", "topic-1") for number in range(20_000)]
    page = show_timeline(events, requests_left_out=1234, extra="{torn")
    expect_text(page, "#left-out", "1,234 older requests", "50 lanes", "1 unreadable line")
    page.mouse.click(*coordinates(page, "node 1", 500, "leader of"))
    expect_text(page, "#story", "node 1 leads 2,500 partitions", "2,450 more")
    assert page.locator("body *").count() < 4000
    page.mouse.move(*coordinates(page, "client-199", 500))
    expect_text(page, "#tip", "client-199")
    page.select_option("#client", "client-249")
    expect_text(page, "#lanes", "client-249")


def test_empty_run_is_rendered(show_timeline):
    page = show_timeline([])
    page.keyboard.press("ArrowDown")
    expect_text(page, "#summary", "0 requests")


def test_anomaly_is_shown_with_the_events_that_prove_it(show_timeline):
    history = History.load(ROOT / "rust/chronik-history/corpus/bad/stale-read-deposed-leader.jsonl")
    page = show_timeline([request_event(7.5, "reader", "Fetch", "t", connection=77)], histories=[history])
    expect_text(page, "#findings", "stale-read")
    expect_text(page, "#story", "0.008000 s", "Expected", "writer at node 2")
    page.click("#story >> text=reader at node 1")
    expect_text(page, "#story", 'response[0="a"], HW 1', "connection77")


def test_timeline_of_a_real_cluster_shows_its_events(page, tmp_path):
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders")
        old, new = cluster.leader("orders"), cluster.followers("orders")[0]
        cluster.transfer_leader("orders", 0, new)
        with Connection(old.bootstrap_servers, client_id="shop") as connection:
            connection.produce("orders", [b"late"])
            topics = [{"name": "orders"}, {"name": "ordrs"}]
            connection.ask("Metadata", 4, topics=topics, allow_auto_topic_creation=False)
        cluster.mark("order paid")
    page.goto(cluster.timeline(tmp_path / "new" / "page.html").as_uri())
    expect_text(page, "#list", f"node {new.id} becomes leader of orders/0", "NOT_LEADER_OR_FOLLOWER", "order paid")
    expect_text(page, "#list", "Metadata ordrs: UNKNOWN_TOPIC_OR_PARTITION")
    expect_text(page, "#lanes", "shop", "ordrs")
    with pytest.raises(chronik.SystemRefusedError, match="cannot write the timeline"):
        cluster.timeline(tmp_path)

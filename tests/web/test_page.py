"""The web UI of a running cluster in Chromium: its views, automatic refresh and access control."""

import functools
import http.server
import re
import threading

import pytest
from confluent_kafka import Consumer, Producer
from playwright.sync_api import Locator, Page, expect

import chronik
from chronik.testing import Connection

pytestmark = [pytest.mark.extended(reason="needs Chromium"), pytest.mark.chronik(http=True)]

MARKUP = '<img src=x onerror="alert(1)"> & ?#/%+'


def open_view(page: Page, cluster: chronik.Cluster, view: str = "") -> None:
    page.goto(f"{cluster.http_url}#/{view}")


def click_links(page: Page, *links: str) -> None:
    for name in links:
        page.get_by_role("link", name=name, exact=True).last.click()


def cell(page: Page, row: str, column: str) -> Locator:
    return page.locator(f'tr[data-key="{row}"] td[data-label="{column}"]')


def write(cluster: chronik.Cluster, topic: str, *values: bytes) -> None:
    with Connection(cluster.leader(topic).bootstrap_servers) as connection:
        assert connection.produce(topic, values).error_code == 0


def test_nodes_and_partitions_show_a_failure_without_a_reload(chronik_cluster, topic, page):
    chronik_cluster.transfer_leader(topic, 0, chronik_cluster.node(2))
    open_view(page, chronik_cluster)
    expect(page.locator(".cards dd")).to_contain_text(["3 of 3", "0", "0"])
    expect(cell(page, f"Node {chronik_cluster.controller().id}", "State")).to_contain_text("controller")
    expect(cell(page, "Node 3", "Address")).to_have_text(chronik_cluster.node(3).bootstrap_servers)
    chronik_cluster.node(3).kill()
    write(chronik_cluster, topic, b"a", b"b")
    expect(cell(page, "Node 3", "State")).to_have_text("down")
    click_links(page, "Topics")
    expect(cell(page, topic, "State")).to_have_text("1 under-replicated")
    click_links(page, topic)
    expect(cell(page, "Partition 0", "Leader")).to_have_text(str(chronik_cluster.leader(topic).id))
    expect(cell(page, "Partition 0", "End offset")).to_have_text("2")
    expect(cell(page, "Partition 0", "ISR")).not_to_contain_text("3")
    expect(cell(page, "Partition 0", "Replica lag")).to_contain_text("out of sync")
    chronik_cluster.node(3).restart()
    expect(page.get_by_text("3: lag 0", exact=True)).to_be_visible()


def test_the_counts_of_unhealthy_partitions_lead_to_their_topics(chronik_cluster, page):
    chronik_cluster.create_topic("replicated")
    chronik_cluster.create_topic("single", replication_factor=1)
    chronik_cluster.leader("single").kill()
    open_view(page, chronik_cluster)
    page.locator(".cards div", has_text="Offline").get_by_role("link").click()
    expect(page.locator("td:first-child a")).to_have_text(["single"])
    page.get_by_label("State").select_option("under-replicated")
    expect(page.locator("td:first-child a")).to_have_text(["replicated"])


@pytest.mark.chronik(http=True, config={"chronik.disk.stall.timeout.ms": 1000})
def test_a_node_with_a_stalled_disk_is_not_shown_as_up(chronik_cluster, topic, page):
    follower = chronik_cluster.followers(topic)[0]
    open_view(page, chronik_cluster)
    with follower.stall_disk():
        write(chronik_cluster, topic, b"a")
        expect(cell(page, f"Node {follower.id}", "State")).to_contain_text("disk stalled")
        expect(page.locator(".cards dd").first).to_have_text("2 of 3")
    expect(cell(page, f"Node {follower.id}", "State")).to_contain_text("up")


@pytest.mark.chronik(http=True, nodes=1)
def test_user_topics_are_counted_separately_and_listed_with_records_and_size(chronik_cluster, page):
    chronik_cluster.create_topic("orders", 3)
    write(chronik_cluster, "orders", b"a" * 1000, b"b" * 1000)
    with Connection(chronik_cluster.bootstrap_servers) as connection:
        connection.ask("FindCoordinator", 1, key="billing")
    open_view(page, chronik_cluster)
    expect(page.locator(".cards dd").nth(1)).to_have_text("1 + 1 internal")
    expect(page.locator(".cards dd").nth(2)).to_have_text(re.compile(r"^3 \+ \d+ internal$"))
    click_links(page, "Topics")
    expect(cell(page, "orders", "Size")).to_contain_text("KiB")
    click_links(page, "2")
    expect(page.locator(".record")).to_have_count(2)


def test_reassignment_shows_a_progress_bar(chronik_cluster, page):
    with Connection(chronik_cluster.node(1).bootstrap_servers) as connection:
        initial_assignment = {"partition_index": 0, "broker_ids": [1]}
        created = {
            "name": "orders",
            "num_partitions": -1,
            "replication_factor": -1,
            "assignments": [initial_assignment],
        }
        connection.ask("CreateTopics", 5, topics=[created])
        write(chronik_cluster, "orders", b"a")
        chronik_cluster.node(3).kill()
        move = [{"name": "orders", "partitions": [{"partition_index": 0, "replicas": [1, 3]}]}]
        chronik_cluster.wait_for(
            lambda: connection.ask("AlterPartitionReassignments", 0, topics=move)["error_code"] == 0, 30
        )
    open_view(page, chronik_cluster)
    expect(cell(page, "Reassigning orders-0", "Progress").get_by_role("progressbar")).to_be_visible()
    chronik_cluster.node(3).restart()
    expect(page.get_by_text("No background tasks")).to_be_visible()


def test_group_view_shows_members_and_lag_and_links_to_the_next_record(chronik_cluster, topic, page):
    write(chronik_cluster, topic, b"read", b"next", b"last")
    settings = {"group.id": MARKUP, "client.id": MARKUP, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with Consumer({"bootstrap.servers": chronik_cluster.bootstrap_servers} | settings) as consumer:
        consumer.subscribe([topic])
        consumer.commit(consumer.poll(30), asynchronous=False)
        open_view(page, chronik_cluster, "groups")
        expect(page.get_by_role("cell")).to_contain_text([MARKUP, "Stable", "1", "2"])
        click_links(page, MARKUP)
        expect(page.get_by_label("members").get_by_role("cell")).to_contain_text([MARKUP, "127.0.0.1", f"{topic} 0"])
    expect(page.locator("main img")).to_have_count(0)
    expect(cell(page, f"{topic}-0", "Lag")).to_have_text("2")
    click_links(page, f"{topic}-0")
    expect(page.locator(".value")).to_have_text(["textnext", "textlast"])


@pytest.mark.chronik(http=True, nodes=1, config={"log.retention.ms": 7_200_000})
def test_settings_show_their_sources_and_quotas_show_their_entities(chronik_cluster, page):
    chronik_cluster.create_topic("orders", config={"retention.ms": 60_000})
    quota = {
        "entity": [{"entity_type": "user", "entity_name": None}],
        "ops": [{"key": "producer_byte_rate", "value": 2048.0}],
    }
    with Connection(chronik_cluster.bootstrap_servers) as connection:
        connection.ask("AlterClientQuotas", 1, entries=[quota])
    open_view(page, chronik_cluster, "configs")
    expect(cell(page, "log.retention.ms", "Source")).to_contain_text("set at startup")
    open_view(page, chronik_cluster, "configs?kind=topic&name=orders")
    expect(cell(page, "retention.ms", "Value")).to_have_text("60000")
    expect(cell(page, "retention.ms", "Source")).to_contain_text("set for this topic")
    expect(cell(page, "retention.ms", "Source")).to_contain_text(
        "overrides log.retention.ms = 7200000 (set at startup)"
    )
    expect(cell(page, "cleanup.policy", "Source")).to_contain_text("default")
    page.get_by_label("Hide defaults").check()
    expect(cell(page, "cleanup.policy", "Source")).to_have_count(0)
    click_links(page, "Quotas")
    expect(page.get_by_role("cell")).to_have_text(["userdefault", "producer_byte_rate 2,048 (2 KiB/s)"])


def test_long_list_is_paginated_and_supports_keyboard_navigation(chronik_cluster, page):
    for number in range(120):
        chronik_cluster.create_topic(f"t{number:03}", replication_factor=1)
    open_view(page, chronik_cluster, "topics")
    expect(page.get_by_text("1\N{EN DASH}100 of 120")).to_be_visible()
    click_links(page, "Next")
    expect(page.locator("tbody tr")).to_have_count(20)
    page.keyboard.type("/042")
    expect(page.locator("td:first-child a")).to_have_text(["t042"])
    expect(page.get_by_label("Search")).to_be_focused()
    for key in ("Tab", "Tab", "Tab", "Enter"):
        page.keyboard.press(key)
    expect(page).to_have_title("t042 · chronik")
    page.go_back()
    expect(page.get_by_label("Search")).to_have_value("042")


def test_a_refresh_keeps_focus_and_selection(chronik_cluster, page):
    chronik_cluster.create_topic("orders")
    open_view(page, chronik_cluster, "topics")
    orders = page.get_by_role("link", name="orders")
    orders.focus()
    chronik_cluster.create_topic("audit")
    expect(page.locator("td:first-child a")).to_have_text(["audit", "orders"])
    expect(orders).to_be_focused()
    orders.select_text()
    chronik_cluster.delete_topic("orders")
    expect(page.locator("#status")).to_have_text("Paused: text selected")
    assert page.evaluate("getSelection().toString()") == "orders"
    page.get_by_role("heading").click()
    expect(page.locator("td:first-child a")).to_have_text(["audit"])


def test_errors_are_shown_and_stale_data_is_marked(chronik_cluster_factory, new_page):
    cluster, page = chronik_cluster_factory(1, http=True), new_page(expected="Failed to load resource")
    open_view(page, cluster, "topic?name=nowhere")
    expect(page.get_by_role("alert")).to_contain_text("nowhere")
    open_view(page, cluster, "constructor")
    expect(page.get_by_role("alert")).to_contain_text("page not found")
    click_links(page, "Overview")
    expect(page.get_by_role("alert")).to_be_hidden()
    cluster.stop()
    expect(page.get_by_role("alert")).to_contain_text("out of date")
    expect(page.locator("#status")).to_have_text("Retrying")


def test_views_fit_a_phone_screen_and_the_theme_can_be_switched(chronik_cluster, new_page):
    name = "long" * 50
    chronik_cluster.create_topic(name)
    write(chronik_cluster, name, b"wide" * 500)
    page = new_page(viewport={"width": 340, "height": 700}, color_scheme="dark")
    views = {
        "": "Node 3",
        "topics": name,
        f"topic?name={name}": "Partition 0",
        f"records?name={name}": "wide",
        "configs": "num.partitions",
    }
    for view, text in views.items():
        open_view(page, chronik_cluster, view)
        expect(page.locator("main")).to_contain_text(text)
        assert page.evaluate("document.documentElement.scrollWidth") <= 340, view
    expect(page.locator("header")).not_to_have_css("background-color", "rgb(255, 255, 255)")
    page.get_by_label("dark and light").click()
    page.reload()
    expect(page.locator("header")).to_have_css("background-color", "rgb(255, 255, 255)")


def test_a_user_sees_what_the_acls_allow(chronik_cluster_factory, new_page):
    acls = [chronik.Acl("alice", "read", topic="orders"), chronik.Acl("alice", "describe", topic="plans")]
    acls.append(chronik.Acl("bob", "write", topic="*"))
    users = {"alice": "secret", "bob": "other"}
    cluster = chronik_cluster_factory(1, http=True, security="SASL_SSL", users=users, acls=acls)
    with Producer(cluster.client_config("bob")) as producer:
        for name in ("orders", "plans", "salaries"):
            cluster.create_topic(name)
            producer.produce(name, f"one of the {name}")

    def page_with_password(password: str) -> Page:
        credentials = {"username": "alice", "password": password}
        return new_page(expected="status of 40[13]", ignore_https_errors=True, http_credentials=credentials)

    assert cluster.http_url.startswith("https://")
    assert page_with_password("wrong").goto(f"{cluster.http_url}/api/topics").status == 401
    page = page_with_password("secret")
    open_view(page, cluster)
    expect(page.locator("main")).to_contain_text("alice")
    click_links(page, "Topics")
    expect(page.locator("td:first-child a")).to_have_text(["orders", "plans"])
    click_links(page, "orders", "Records")
    expect(page.get_by_text("one of the orders")).to_be_visible()
    click_links(page, "Topics", "plans", "Records")
    expect(page.get_by_role("alert")).to_contain_text("not authorized to access records of topic plans")
    expect(page.get_by_label("Partition")).to_be_visible()
    cluster.set_password("alice", "new")
    expect(page.locator("main")).to_be_empty()
    expect(page.get_by_role("button", name="Resume")).to_be_visible()


@pytest.fixture
def other_port(tmp_path):
    """The port of a separate web server that serves `tmp_path`."""
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


@pytest.mark.parametrize("host", ["localhost", "127.0.0.1"], ids=["other site", "other port"])
def test_a_page_of_another_origin_can_link_but_not_read(chronik_cluster, new_page, other_port, tmp_path, host):
    url = chronik_cluster.http_url
    (tmp_path / "index.html").write_text(f'<iframe src="{url}"></iframe><a href="{url}">cluster</a>')
    page = new_page(expected="CORS|Failed to load resource|frame-ancestors|X-Frame-Options")
    read = "url => fetch(url).then(answer => answer.text(), () => null)"
    page.goto(f"http://{host}:{other_port}/")
    assert [page.evaluate(read, f"{url}/{path}") for path in ("api/cluster", "metrics")] == [None, None]
    assert page.frames[1].locator("header").count() == 0
    click_links(page, "cluster")
    expect(page).to_have_title("Overview · chronik")
    assert "cluster_id" in page.evaluate(read, f"{url}/api/cluster")

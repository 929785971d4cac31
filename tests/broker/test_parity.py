"""chronik answers as Apache Kafka does, but for the differences that are listed; `make parity` asks Kafka itself."""

from __future__ import annotations

import copy

import pytest

from tests.support.paths import ROOT
from tests.tools.parity import identities, recording
from tests.tools.parity.compare import Known, differences, table
from tests.tools.parity.scenarios import AREAS, run_area, scenarios, settings
from tests.tools.parity.subject import chronik_broker


@pytest.mark.parametrize("area", AREAS)
def test_answers_are_those_of_kafka(area):
    kafka = recording.read(area)
    assert list(kafka) == list(scenarios(area)), "the recording is of other questions; make parity PARITY_ARGS=--record"
    with chronik_broker(settings(area)) as address:
        responses = recording.as_json(run_area(area, address))
    problems = Known.read().problems(area, differences(area, kafka, responses))
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize("kind", identities.KINDS)
def test_the_recorded_identities_are_those_of_the_current_cases(kind):
    recorded = [{name: value for name, value in case.items() if name != "kafka"} for case in identities.recorded(kind)]
    assert recorded == list(identities.KINDS[kind]()), 'run make parity PARITY_ARGS="--only identities --record"'


def test_the_list_names_areas():
    for pattern in Known.read().on_purpose:
        assert pattern.partition("/")[0] in AREAS, f"{pattern}: no such area"


def test_an_unlisted_difference_and_an_entry_without_one_are_problems():
    kafka = {"question": {"code": "NONE", "offset": 1}}
    chronik = copy.deepcopy(kafka)
    known = Known(on_purpose={"area/question/offset": "a reason"})
    chronik["question"]["offset"] = 2
    assert known.problems("area", differences("area", kafka, chronik)) == []
    chronik["question"] = {"code": "UNKNOWN", "offset": 1}
    unlisted, agreed = known.problems("area", differences("area", kafka, chronik))
    assert unlisted.startswith("area/question/code\n")
    assert agreed.startswith("area/question/offset\n")


def test_the_documentation_shows_the_differences_on_purpose():
    assert table() in (ROOT / "docs" / "differences.md").read_text()

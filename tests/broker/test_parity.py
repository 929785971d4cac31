"""chronik's responses match those recorded from Apache Kafka, except for the listed differences.

`make parity` runs the comparison against a live Kafka broker.
"""

import copy

import pytest

from tests.support.paths import ROOT
from tests.support.tiers import with_slow
from tests.tools.parity import identities, recording
from tests.tools.parity.compare import IntentionalDifferences, differences, markdown_table
from tests.tools.parity.scenarios import AREAS, run_area, scenarios, settings
from tests.tools.parity.subject import chronik_broker

SLOW_AREAS = {"authorization", "authorization_errors", "consumer_groups", "expiry", "limits", "storage"}


@pytest.mark.parametrize("area", with_slow(AREAS, SLOW_AREAS, "takes seconds to replay"))
def test_responses_match_those_recorded_from_kafka(area):
    kafka = recording.read(area)
    assert list(kafka) == list(scenarios(area)), "the recording is out of date; run make parity PARITY_ARGS=--record"
    with chronik_broker(settings(area)) as address:
        responses = recording.as_json(run_area(area, address))
    problems = IntentionalDifferences.read().problems(area, differences(area, kafka, responses))
    assert not problems, "\n".join(problems)


@pytest.mark.parametrize("kind", identities.KINDS)
def test_recorded_identity_cases_are_up_to_date(kind):
    recorded = [
        {name: value for name, value in case.items() if name != "kafka"} for case in identities.read_recording(kind)
    ]
    assert recorded == list(identities.KINDS[kind]()), 'run make parity PARITY_ARGS="--only identities --record"'


def test_known_differences_refer_to_existing_areas():
    for pattern in IntentionalDifferences.read().reasons:
        assert pattern.partition("/")[0] in AREAS, f"{pattern}: no such area"


def test_unlisted_differences_and_obsolete_entries_are_reported():
    kafka = {"question": {"code": "NONE", "offset": 1}}
    chronik = copy.deepcopy(kafka)
    known = IntentionalDifferences(reasons={"area/question/offset": "a reason"})
    chronik["question"]["offset"] = 2
    assert known.problems("area", differences("area", kafka, chronik)) == []
    chronik["question"] = {"code": "UNKNOWN", "offset": 1}
    unlisted, obsolete = known.problems("area", differences("area", kafka, chronik))
    assert unlisted.startswith("area/question/code\n")
    assert obsolete.startswith("area/question/offset\n")


def test_documentation_lists_the_intentional_differences():
    assert markdown_table() in (ROOT / "docs" / "concepts/differences.md").read_text()

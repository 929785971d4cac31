"""Every kind of problem in the sources has a test in this folder that follows its remedy."""

import ast
from pathlib import Path

from tests.support.problem_kinds import is_reported, problem_kinds, variants

# A variant is exempt only for one of the following two reasons.
# It only wraps another error, and adds no remedy.
WRAPPERS = {
    "LogError::Disk",
    "RecoveryError::InSource",
    "RecoveryError::Log",
    "RecoveryError::Read",
    "ServeError::Signals",
    "ServeError::Start",
    "ServeError::Stop",
}
# It is not reported by `describe`, `repair`, `restore` or a start, but by the following.
REPORTED_ELSEWHERE = {
    "LogError::Compacted": "a read of a running replica",
    "LogError::InvalidEntry": "an append of a running replica",
    "LogError::OutOfRange": "a read of a running replica",
    "LogError::Poisoned": "an append of a running replica",
    "LogError::Unavailable": "a read of a running replica",
    "RecoveryError::CannotRecoverInPlace": "recover",
    "RecoveryError::CannotResume": "recover",
    "RecoveryError::NoCluster": "backup",
    "RecoveryError::NoMetadata": "backup",
    "RecoveryError::NoValidCut": "backup",
    "RecoveryError::Write": "backup",
    "ServeError::Remove": "remove",
}
EXEMPT = WRAPPERS | set(REPORTED_ELSEWHERE)


def covered_kinds():
    """Reads the markers from the files, because a run may have selected only some of the tests."""
    trees = (ast.parse(file.read_text(encoding="utf-8")) for file in Path(__file__).parent.glob("test_*.py"))
    calls = (node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Call))
    return {kind.value for call in calls if ast.unparse(call.func) == "pytest.mark.covers" for kind in call.args}


def test_every_kind_of_problem_has_a_test():
    untested = sorted(set(problem_kinds()) - covered_kinds() - EXEMPT)
    assert untested == [], "add a test that causes the problem and follows its remedy, and mark it with `covers`"


def test_every_covered_or_exempt_kind_is_in_the_sources():
    """This also fails if the sources have changed so that the kinds are no longer found."""
    assert sorted((covered_kinds() | EXEMPT) - set(problem_kinds())) == []
    assert sorted(covered_kinds() & EXEMPT) == []


def test_variants_are_extracted_with_their_messages():
    code = """pub(crate) enum Failure {
    #[error(
        "node {node} has failed; start \\
         it"
    )]
    Fields {
        node: NodeId,
    },
    #[error(transparent)]
    Wrapper(#[from] Other),
    Plain = 100,
}
"""
    expected = {"Failure::Fields": "node {node} has failed; start it", "Failure::Wrapper": None, "Failure::Plain": None}
    assert variants(code, "Failure") == expected


def test_a_kind_counts_as_reported_only_with_its_message():
    for kind, output in {
        "node_down": '{"kind": "node_down"}',
        "RecoveryError::Truncated": "use another backup",
    }.items():
        assert not is_reported(kind, "nothing to repair")
        assert is_reported(kind, f"the backup is truncated after byte 7; {output}")

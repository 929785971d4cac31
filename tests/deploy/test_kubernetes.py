"""The Helm chart follows the procedures of the manual in a real Kubernetes cluster."""

import secrets
import shutil
import subprocess

import pytest

import chronik
from tests.support.certificates import CertificateAuthority
from tests.support.chart import CHART
from tests.support.paths import ROOT
from tests.tools.deploy.chart_release import UPGRADE, Release
from tests.tools.deploy.image import IMAGE, build_image_archive
from tests.tools.deploy.kubernetes_cluster import import_image, kubernetes
from tests.tools.deploy.kubernetes_ledger import Ledger
from tests.tools.upgrade.old_release import COMMITS

TEST_SECONDS = 1200
REPOSITORY = "registry.example/chronik"
NEXT_TAG = "next"
INSTALL = f"helm install chronik --set image.repository={REPOSITORY}"
JAAS = 'org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="tiger";'
RESTARTED = "jsonpath={.status.containerStatuses[0].restartCount}=1"

pytestmark = pytest.mark.timeout(TEST_SECONDS)


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """A running cluster whose node has the image under the name in the manual, and under `NEXT_TAG`."""
    archive = build_image_archive()
    with kubernetes(tmp_path_factory.mktemp("kubernetes")) as started:
        import_image(started, archive)
        for tag in (chronik.__version__, NEXT_TAG):
            started.run(f"ctr --namespace=k8s.io images tag {IMAGE} {REPOSITORY}:{tag}")
        yield started


@pytest.fixture
def empty_release(node, tmp_path):
    """A namespace in which the chart is not installed yet."""
    created = Release(node, tmp_path)
    yield created
    created.close()


@pytest.fixture
def release(empty_release):
    """Three ready pods, installed as in the manual."""
    empty_release.follow("Kubernetes")
    return empty_release


def config_secrets(release):
    return {name for name in release.run("kubectl get secrets --output=name").split() if "chronik-config-" in name}


def test_rolling_upgrade(release):
    ledger, before = Ledger(release), release.pod_ids()
    with ledger.writing():
        release.upgrade(f"--set image.tag={NEXT_TAG}")
    ledger.check()
    assert not before.items() & release.pod_ids().items()
    assert "node 1 is safe to stop" in release.follow("Restarts and upgrades")


def test_upgrade_of_a_single_pod(empty_release):
    release = empty_release
    release.run(f"{INSTALL} {CHART} --set replicas=1")
    release.wait_for_rollout()
    ledger, before = Ledger(release, replicas=1), release.pod_ids()
    with ledger.writing():
        release.upgrade(f"--set image.tag={NEXT_TAG}")
    ledger.check()
    assert release.pod_ids() != before


def test_scale_out_and_in(release):
    ledger, before = Ledger(release), release.pod_ids()
    with ledger.writing():
        release.follow("Scale")
        release.wait_for_rollout()
        release.follow("Manage the cluster")
        description = release.run("kubectl exec chronik-0 -- chronik-server cluster describe")
        (row,) = [line.split() for line in description.splitlines() if "chronik-3.chronik-nodes" in line]
        assert int(row[5]) > 0, f"node 3 has no replica:\n{description}"
        assert "not been removed from the cluster: chronik-3" in release.fail(f"{UPGRADE} --set replicas=3")
        release.follow("Scale", 1)
    ledger.check()
    assert release.pod_ids() == before


def test_deleted_volume_and_then_a_hung_node(release):
    ledger, old_volume = Ledger(release), release.volume("chronik-1")
    with ledger.writing():
        release.follow("Lost volume")
        release.wait_until("chronik-1")
        assert release.volume("chronik-1") != old_volume
        # The writes now need the vote of the new volume.
        release.signal("chronik-0", "SIGSTOP")
        ledger.wait_for_writes()
        release.wait_until("chronik-0", RESTARTED)
        release.wait_until("chronik-0")
    ledger.check()


def test_new_peer_secret(release):
    ledger = Ledger(release)
    old_secret = release.run("kubectl get secret chronik-raft --output=jsonpath={.data.secret} | base64 --decode")
    (release.folder / "raft.secret").write_text(secrets.token_hex(32) + "\n")
    with ledger.writing():
        release.follow("Replace the peer secret")
    ledger.check()
    level = "kubectl exec chronik-0 -- chronik-server level"
    assert "not reachable" not in release.run(level)
    assert "cannot reach the cluster" in release.fail(f"{level} --set=chronik.raft.secret={old_secret}")


def test_a_pod_waits_for_a_limited_time_while_it_is_not_safe_to_stop(empty_release):
    release, seconds = empty_release, 20
    release.run(f"{INSTALL} {CHART} --set stopWaitSeconds={seconds}")
    release.wait_for_rollout()
    ledger = Ledger(release, replicas=1)
    with ledger.writing():
        release.run("kubectl delete pod chronik-1 --wait=false")
        release.wait_for_output("kubectl events --for=pod/chronik-1", "Killing")
        ledger.wait_for_writes()
        assert "deletionTimestamp" in release.get("pod/chronik-1")["metadata"]
        release.wait_for_output("kubectl events --for=pod/chronik-1", "FailedPreStopHook")
    ledger.check()


def test_an_image_that_cannot_work_with_the_cluster_replaces_no_pod(release):
    """`level` fails at the handshake here, as it does for a low level in tests/server/test_levels.py."""
    before = release.pod_ids()
    release.run(f"kubectl create secret generic other --from-literal=secret={secrets.token_hex(32)}")
    upgrade = f"{UPGRADE} --set image.tag={NEXT_TAG},raftSecret.name=other"
    assert "cannot reach the cluster" in release.fail(upgrade)
    assert "cannot reach the cluster" in release.run("kubectl logs job/chronik-check")
    assert release.pod_ids() == before
    assert NEXT_TAG not in release.get("statefulset/chronik")["spec"]["template"]["spec"]["containers"][0]["image"]
    release.run(f"{upgrade},maintenance=true")
    release.run(f"{upgrade},maintenance=false,updateStrategy=OnDelete,skipChecksAtRevision=4")


def test_an_invalid_setting_stops_one_pod_and_unused_secrets_are_deleted(release):
    before, first = release.pod_ids(), config_secrets(release)
    release.run(rf"{UPGRADE} --set 'config.num\.partition=3'")
    release.wait_for_log("chronik-2", "num.partition")
    release.wait_until("chronik-2", "jsonpath={.status.containerStatuses[0].lastState.terminated.exitCode}=2")
    release.signal("chronik-0", "SIGKILL")
    release.wait_until("chronik-0", RESTARTED)
    release.wait_until("chronik-0")
    assert {pod for pod, _ in before.items() - release.pod_ids().items()} == {"chronik-2"}

    release.follow("Remove a setting")
    release.wait_for_rollout()
    # Pod 2 still mounted the invalid settings when that upgrade began.
    assert len(config_secrets(release) - first) == 1
    release.upgrade(r"--set 'config.num\.partitions=3'")
    (last,) = config_secrets(release) - first
    release.upgrade()
    assert config_secrets(release) == {last}

    release.run("helm rollback chronik 1")
    release.wait_for_rollout()
    assert config_secrets(release) == {*first, last}
    release.follow("Uninstall")
    release.run("kubectl wait pods --all --for=delete --timeout=2m")
    assert release.run("kubectl get all,pvc,secrets,pdb --output=name") == ""


def test_the_only_replica_is_given_up_only_on_request(release):
    ledger, old_volume = Ledger(release, replicas=1), release.volume("chronik-1")
    ledger.write()
    release.follow("Lost volume")
    release.wait_for_log("chronik-1", "this affects partition orders-")
    assert not release.is_ready("chronik-1")
    assert "these pods are not ready: chronik-1" in release.fail(UPGRADE)

    # Without the UID of the deleted claim, the old volume is reserved for the next claim of that name.
    release.run(f"""kubectl patch pv {old_volume.name} --patch '{{"spec": {{"claimRef": {{"uid": null}}}}}}'""")
    release.run("kubectl delete pvc data-chronik-1 --wait=false; kubectl delete pod chronik-1 --now")
    release.wait_until("chronik-1")
    ledger.check()

    release.run("kubectl delete pvc data-chronik-1 --wait=false; kubectl delete pod chronik-1 --now")
    release.wait_for_log("chronik-1", "this affects partition orders-")
    release.follow("Lost volume", 1)
    assert len({partition for partition, _, _ in ledger.read()}) == 2
    ledger.write()


def test_the_loss_of_corrupt_data_is_accepted(release):
    ledger, data = Ledger(release, replicas=1), release.volume("chronik-1") / "data"
    ledger.write()
    release.signal("chronik-1", "SIGSTOP")
    # The directories of the cluster's own partitions begin with zeros.
    (replica,) = [folder for folder in data.glob("*-[0-9]") if not folder.name.startswith("0" * 16)]
    shutil.rmtree(replica)
    release.signal("chronik-1", "SIGKILL")
    release.wait_for_log("chronik-1", "run `chronik-server repair`")
    release.follow("Accept data loss")
    assert len({partition for partition, _, _ in ledger.read()}) == 2
    ledger.write()


def test_empty_volumes_do_not_bootstrap_a_second_cluster(release):
    release.upgrade("--set replicas=4")
    release.run("kubectl delete pvc data-chronik-{0,1,2} --wait=false; kubectl delete pod chronik-{0,1,2} --now")
    release.wait_for_log("chronik-0", "the peers already form a cluster")
    assert "bootstrapped a new cluster" not in release.run("kubectl logs chronik-0")
    assert not release.is_ready("chronik-0")


def test_backup_restore_and_lost_majority(release):
    ledger = Ledger(release)
    ledger.write()
    assert "is intact" in release.follow("Backup")
    Ledger(release, "later")

    assert "Node 0 is now the only member" in release.follow("Restore a backup")
    assert not release.is_ready("chronik-0")
    release.follow("Start the new cluster")
    ledger.check()
    # This would fail if the topic still existed.
    Ledger(release, "later")

    ledger.write()
    release.follow("Lost majority")
    assert "Node 0 is now the only member" in release.follow("Lost majority", 1)
    release.follow("Start the new cluster")
    ledger.check()


def test_tls_and_sasl_from_the_chart_of_release_0_8_and_a_renewed_certificate(empty_release, tmp_path):
    """Both charts run the image of this release."""
    release, authority = empty_release, CertificateAuthority(tmp_path / "ca")
    host = f"chronik-0.chronik-nodes.{release.namespace}.svc.cluster.local"
    connect = f"openssl s_client -brief -verify_return_error -CAfile ca/ca.pem -connect {host}:9092"

    def issue(name):
        authority.issue(name, f"DNS:{host}")
        create = f"kubectl create secret tls chronik-tls --cert=ca/{name}.pem --key=ca/{name}.key"
        release.run(f"{create} --dry-run=client --output=yaml | kubectl apply --filename=-")

    archive = ["git", "archive", "--prefix=old/", COMMITS["0.8"], "packaging/helm", "examples/monitoring"]
    subprocess.run([*archive, f"--output={tmp_path}/old.tar"], cwd=ROOT, check=True)
    release.run(f"tar --extract --file old.tar; {INSTALL} old/{CHART} --set image.tag={chronik.__version__}")
    release.wait_for_rollout()
    issue("first")
    release.run(f"kubectl create secret generic chronik-users --from-literal=jaas='{JAAS}'")
    release.follow("Security")
    release.wait_for_rollout()
    assert "node 1 is safe to stop" in release.follow("Restarts and upgrades")
    assert "tiger" not in release.run("kubectl get pod chronik-0 --output=yaml; kubectl logs chronik-0")
    assert "CN = first" in release.run(f"{connect} 2>&1")

    before = release.pod_ids()
    issue("renewed")
    release.wait_for_output(f"cd {tmp_path}; {connect}", "CN = renewed")
    assert release.pod_ids() == before

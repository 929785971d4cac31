"""A server whose data directory is replaced by an older copy."""

import shutil

from chronik.testing import Connection, wait_for


def test_node_reports_a_restored_data_directory_and_votes_again_after_catching_up(processes, tmp_path):
    with Connection(processes[1].address, timeout=30) as connection:
        topic = {"name": "orders", "num_partitions": 1, "replication_factor": 3}
        assert connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    data, copy = tmp_path / "data3", tmp_path / "copy"
    wait_for((data / "node/history").exists, 30)
    assert processes[3].terminate() == 0
    shutil.copytree(data, copy)
    processes[3].start()
    wait_for(lambda: (data / "node/history").read_bytes() != (copy / "node/history").read_bytes(), 30)
    assert processes[3].terminate() == 0
    assert "restored from an older copy" not in processes[3].log()

    shutil.rmtree(processes[3].data)
    copy.rename(data)
    processes[3].start()
    processes[3].wait_for_log("this node's disk was restored from an older copy")
    processes[3].wait_for_log("recovered from the disk rollback")

    processes[1].kill()
    wait_for(lambda: processes.leader("orders") in (2, 3) and processes.controller(3) in (2, 3), 30)

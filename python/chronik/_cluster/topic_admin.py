"""The methods of ``chronik.Cluster`` that create, extend and delete topics, and find and move leaders."""

from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from datetime import timedelta

from .._common.suggestions import did_you_mean
from .._kafka.exceptions import raise_for_error
from .._waiting.blocking import wait_for
from ..errors import ClusterStateError, NotFoundError
from ..node import Node
from . import options
from .initial_topics import PARTITIONS_MAX, REPLICATION_FACTOR_MAX
from .internal_client import CALL_SECONDS
from .mixin import ClusterBase

_INVALID_PARTITIONS = 37


class TopicAdmin(ClusterBase):
    """Topics and leadership."""

    def create_topic(
        self,
        name: str,
        partitions: int = 1,
        replication_factor: int | None = None,
        config: Mapping[str, options.ConfigValue] | None = None,
    ) -> None:
        """Creates a topic, and waits until every node that is running and not frozen knows the partition leaders.

        Args:
            name: The topic name.
            partitions: The number of partitions.
            replication_factor: The number of replicas per partition. The default is the broker setting
                ``default.replication.factor``. If that is not set, it is 3, or the number of nodes if there are fewer.
            config: Topic settings by their Kafka names.

        Raises:
            TopicExistsError: The topic already exists.
            KafkaError: The cluster rejected the name, the replication factor or a setting.

        Example:
            cluster.create_topic("prices", partitions=3, config={"cleanup.policy": "compact"})
        """
        engine = self._runtime.running_engine()
        options.integer("partitions", partitions, 1, PARTITIONS_MAX)
        if replication_factor is not None:
            options.integer("replication_factor", replication_factor, 1, REPLICATION_FACTOR_MAX)
        engine.create_topic(
            options.text("name", name), partitions, replication_factor, options.config("config", config)
        )

    def add_partitions(self, topic: str, count: int = 1) -> None:
        """Adds partitions to a topic, and waits until they have leaders.

        Clients notice them at their next metadata refresh, which most make every five minutes by default.

        Args:
            topic: The topic name.
            count: How many partitions to add.

        Raises:
            NotFoundError: The topic does not exist.
            KafkaError: The cluster rejected the number of partitions.

        Example:
            cluster.add_partitions("orders", 2)
        """
        options.integer("count", count, 1, PARTITIONS_MAX)
        with closing(self._runtime.connect(CALL_SECONDS)) as brokers:
            while True:
                total = len(brokers.partitions(options.text("topic", topic))) + count
                response = brokers.request_controller("CreatePartitions", topics=[{"name": topic, "count": total}])
                (result,) = response["results"]
                # The request names the total, so it fails if another call has just reached that.
                if result["error_code"] != _INVALID_PARTITIONS or len(brokers.partitions(topic)) < total:
                    break
        raise_for_error(result["error_code"], f"adding partitions to topic {topic!r}", result["error_message"])
        engine = self._runtime.running_engine()
        wait_for(lambda: len(engine.known_leaders(topic) or ()) >= total, CALL_SECONDS, "the new partitions' leaders")

    def delete_topic(self, name: str) -> None:
        """Deletes a topic and its records.

        Args:
            name: The topic name.

        Raises:
            NotFoundError: The topic does not exist.

        Example:
            cluster.delete_topic("orders")
        """
        with self._suggesting_topic(name):
            self._runtime.running_engine().delete_topic(options.text("name", name))
        self._open_transactions.pop(name, None)

    def leader(self, topic: str, partition: int = 0) -> Node:
        """Finds the leader of a partition. If an election is in progress, waits for its result.

        Args:
            topic: The topic name.
            partition: The partition number.

        Returns:
            The leader.

        Raises:
            NotFoundError: The topic or partition does not exist.
            ClusterStateError: All nodes are stopped or frozen.
            ClusterTimeoutError: No leader was elected, for example because most replicas are down.

        Example:
            cluster.leader("orders").kill()
        """
        with self._suggesting_topic(topic):
            id = self._runtime.running_engine().leader(options.text("topic", topic), _validate_partition(partition))
            return self._node(id)

    def followers(self, topic: str, partition: int = 0) -> list[Node]:
        """Finds the followers of a partition. If an election is in progress, waits for its result.

        Args:
            topic: The topic name.
            partition: The partition number.

        Returns:
            The nodes that hold a replica, except the leader, in the order of their IDs. Stopped nodes are included.

        Raises:
            NotFoundError: The topic or partition does not exist.
            ClusterStateError: All nodes are stopped or frozen.
            ClusterTimeoutError: No leader was elected.

        Example:
            cluster.isolate(cluster.followers("orders")[0])
        """
        with self._suggesting_topic(topic):
            ids = self._runtime.running_engine().followers(options.text("topic", topic), _validate_partition(partition))
        return [self._node(id) for id in ids]

    def lagging_follower(self, topic: str, ms: int | timedelta = 200) -> Node:
        """Makes one node a follower of all partitions of a topic, and delays its links to their leaders.

        The node receives each record later than the other replicas, which acknowledge it without the node. A read there
        waits for several messages. The delays last until the end of the scope or :meth:`recover`.

        Args:
            topic: The topic name.
            ms: The delay of each message, as in :meth:`delay`.

        Returns:
            The follower.

        Raises:
            NotFoundError: The topic does not exist.
            ClusterStateError: A partition has fewer than three replicas, or no node has a replica of each.

        Example:
            follower = cluster.lagging_follower("prices")
            consumer = KafkaConsumer("prices", bootstrap_servers=follower.pinned_bootstrap_servers)
        """
        with closing(self._runtime.connect(CALL_SECONDS)) as brokers:
            partitions = brokers.partitions(options.text("topic", topic))
        replicas = {number: set(partition["replica_nodes"]) for number, partition in partitions.items()}
        if not (candidates := set.intersection(*replicas.values())) or min(map(len, replicas.values())) < 3:
            raise ClusterStateError(
                f"topic {topic!r} cannot have a lagging follower, which needs three replicas of each partition and a "
                "node that holds all partitions; create the topic with a replica on each of at least three nodes"
            )
        leaders, controller = {number: self.leader(topic, number).id for number in replicas}, self.controller().id
        # A delayed controller would slow down the whole cluster.
        follower = min(candidates, key=lambda node: (node == controller, list(leaders.values()).count(node), node))
        for number in [number for number, leader in leaders.items() if leader == follower]:
            leaders[number] = min(replicas[number] - {follower})
            self.transfer_leader(topic, number, leaders[number])
        for leader in sorted(set(leaders.values())):
            self.delay(leader, follower, ms)
        return self._node(follower)

    def controller(self) -> Node:
        """Finds the controller, which leads the metadata quorum. If an election is in progress, waits for its result.

        Returns:
            The controller.

        Raises:
            ClusterTimeoutError: No controller was elected, for example because most nodes are down.

        Example:
            cluster.controller().kill()
        """
        id = self._runtime.running_engine().controller()
        return self._node(id)

    def transfer_leader(self, topic: str, partition: int, node: Node | int) -> None:
        """Makes a node the leader of a partition, and waits until the transfer is complete.

        Args:
            topic: The topic name.
            partition: The partition number.
            node: The new leader or its ID.

        Raises:
            NotFoundError: The topic or partition does not exist.
            InvalidValueError: The node holds no replica of the partition.
            ClusterStateError: The node is stopped or frozen, or its disk is stalled.
            ClusterTimeoutError: The node did not become the leader, for example because it is isolated.

        Example:
            cluster.transfer_leader("orders", 0, cluster.followers("orders")[0])
        """
        to = self._node_id("node", node)
        with (
            self._runtime.inject_fault(f"transfer of {topic}/{partition} to node {to}", to, prepares=True) as engine,
            self._suggesting_topic(topic),
        ):
            engine.transfer_leader(options.text("topic", topic), _validate_partition(partition), to)

    @contextmanager
    def _suggesting_topic(self, topic: str) -> Iterator[None]:
        """Adds the most similar existing topic name to a ``NotFoundError`` that the block raises for ``topic``."""
        try:
            yield
        except NotFoundError:
            known = {partition.topic for partition in self._runtime.running_engine().leaders()}
            if topic in known or not (suggestion := did_you_mean(topic, known)):
                raise
            raise NotFoundError(f"topic {topic!r} does not exist{suggestion}") from None


def _validate_partition(value: int) -> int:
    return options.integer("partition", value, 0, PARTITIONS_MAX)

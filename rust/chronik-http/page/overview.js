// The overview: cluster health, nodes, and the progress of background tasks.

import { ApiError, fetchJson, messageOf } from "./api.js";
import { element, tag } from "./dom.js";
import { badge, cards, link, note, number, omittedNote, size, table } from "./widgets.js";

/**
 * @typedef {{id: number, host: string, port: number, rack: ?string, alive: boolean, disk_stalled: boolean,
 *   leaders: number, replicas: number}} Broker
 * @typedef {{version: string, cluster_id: string, node: number, controller: ?number, user: ?string, nodes: Broker[],
 *   topics: number, partitions: number, internal_topics: number, internal_partitions: number,
 *   offline_partitions: number, under_replicated_partitions: number}} Cluster
 * @typedef {{node: number, kind: keyof typeof KINDS, topic: ?string, partition: ?number, done: number, total: number,
 *   unit: string}} Work
 */

const KINDS = { opening: "Opening logs", moving: "Reassigning", catching_up: "Catching up", compacting: "Compacting" };

/** @type {import("./session.js").View} */
export async function overview() {
  /** @type {Promise<{total: number, work: Work[]}>} */
  const tasks = fetchJson("progress");
  const work = tasks.then(progress, (error) => note(`Cannot load background tasks: ${messageOf(error)}`));
  /** A starting node can report only its own progress, not the cluster's health. @param {string} text */
  const starting = async (text) => [tag("h1", "Overview"), tag("p.banner.warn", text), await work];
  /** @type {Cluster} */
  let cluster;
  try {
    cluster = await fetchJson("cluster");
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 503)) throw error;
    return starting(error.message);
  }
  const isOpening = (await tasks.catch(() => null))?.work.some(
    (task) => task.kind === "opening" && task.node === cluster.node,
  );
  if (isOpening && cluster.controller == null) return starting(`Node ${cluster.node} is opening its logs.`);
  const { nodes, offline_partitions: offline, under_replicated_partitions: behind } = cluster;
  const { internal_topics: internalTopics, internal_partitions: internalPartitions } = cluster;
  const up = nodes.filter((node) => node.alive && !node.disk_stalled).length;
  return [
    tag("h1", "Overview"),
    note(
      `Cluster ${cluster.cluster_id} · reported by node ${cluster.node} · chronik ${cluster.version}`,
      cluster.user && ` · authenticated as ${cluster.user}`,
    ),
    cluster.controller == null &&
      tag("p.banner.bad", "The cluster has no controller. Check that a majority of the nodes is running."),
    cards(
      ["Nodes up", tag(up < nodes.length ? "span.bad" : "span", `${up} of ${nodes.length}`)],
      ["Topics", [link(number(cluster.topics - internalTopics), "topics"), internal(internalTopics)]],
      ["Partitions", [number(cluster.partitions - internalPartitions), internal(internalPartitions)]],
      ["Under-replicated", unhealthy(behind, "under-replicated", "warn")],
      ["Offline", unhealthy(offline, "offline", "bad")],
    ),
    tag("h2", "Nodes"),
    table("nodes", nodes, {
      Node: ({ id }) => `Node ${id}`,
      State: ({ id, alive, disk_stalled: isStalled }) => [
        !alive ? badge("down", "bad") : isStalled ? badge("disk stalled", "bad") : badge("up", "good"),
        id === cluster.controller && badge("controller"),
      ],
      Address: ({ host, port }) => tag("code", host.includes(":") ? `[${host}]` : host, `:${port}`),
      Rack: (node) => node.rack || "–",
      "#Leaders": (node) => number(node.leaders),
      "#Replicas": (node) => number(node.replicas),
    }),
    await work,
  ];
}

/** @param {number} amount of partitions @param {string} state @param {"warn" | "bad"} tone */
const unhealthy = (amount, state, tone) =>
  amount ? link(tag(`span.${tone}`, number(amount)), "topics", { state, internal: "true" }) : "0";

/** @param {number} amount of internal topics or partitions */
const internal = (amount) =>
  amount > 0 && tag("small", " ", link(`+ ${number(amount)} internal`, "topics", { internal: "true" }));

/** @param {{total: number, work: Work[]}} response */
function progress({ total, work }) {
  return [
    tag("h2", "Background tasks"),
    table("background tasks", work, {
      Task: ({ kind, topic, partition }) => [
        KINDS[kind],
        topic && [" ", link(`${topic}-${partition}`, "topic", { name: topic })],
      ],
      Node: (task) => task.node,
      Progress: ({ kind, done, total }) => [
        element("progress", { value: done, max: total, "aria-label": KINDS[kind] }),
        total > 0 && ` ${Math.floor((100 * done) / total)}%`,
      ],
      "#Done": ({ done, total, unit }) =>
        unit === "bytes" ? `${size(done)} of ${size(total)}` : `${number(done)} of ${number(total)} ${unit}`,
    }),
    omittedNote(work.length, total, "task"),
  ];
}

// Views of quotas and of the configuration of a node, topic or group, with the source of each value.

import { fetchJson } from "./api.js";
import { element, tag } from "./dom.js";
import { groupHeading } from "./groups.js";
import { address } from "./session.js";
import { topicHeading } from "./topics.js";
import { badge, checkbox, note, number, pager, search, size, table, tabs } from "./widgets.js";

/**
 * @typedef {{name: string, value: ?string, source: string}} Synonym
 * @typedef {Synonym & {sensitive: boolean, read_only: boolean, synonyms: Synonym[]}} Config
 * @typedef {{entity: Record<string, ?string>, values: Record<string, number>}} Quota
 */

/** @type {Record<string, string>} */
const SOURCES = {
  DYNAMIC_TOPIC_CONFIG: "set for this topic",
  DYNAMIC_GROUP_CONFIG: "set for this group",
  DYNAMIC_BROKER_CONFIG: "set for this node",
  DYNAMIC_DEFAULT_BROKER_CONFIG: "set for all nodes",
  STATIC_BROKER_CONFIG: "set at startup",
  DEFAULT_CONFIG: "default",
};

/** @param {Synonym} config */
const sourceOf = ({ source }) => SOURCES[source] ?? source;

/** @param {Synonym} config */
const isSet = ({ source }) => source !== "DEFAULT_CONFIG";

/** @type {import("./session.js").View} */
export async function configs({ kind = "broker", name = "", search: part = "", changed }) {
  let heading = (kind === "group" ? groupHeading : topicHeading)(name, "Configuration");
  if (kind === "broker") {
    /** @type {import("./overview.js").Cluster} */
    const { node, nodes } = await fetchJson("cluster");
    name ||= String(node);
    const addresses = nodes.map(({ id }) => [`Node ${id}`, address("configs", { name: id, search: part, changed })]);
    heading = [tag("h1", "Configuration"), tabs(`Node ${name}`, Object.fromEntries(addresses))];
  }
  /** @type {{configs: Config[]}} */
  const { configs } = await fetchJson("configs", { kind, name });
  const rows = configs
    .filter((config) => config.name.includes(part.toLowerCase()) && (!changed || isSet(config)))
    .sort((a, b) => Number(isSet(b)) - Number(isSet(a)) || a.name.localeCompare(b.name));
  return [
    heading,
    tag("form", search(), checkbox("Hide defaults", "changed")),
    table("settings", rows, {
      Name: (config) => tag("code", config.name),
      Value: ({ sensitive, value }) =>
        value ? tag("code", value) : note(sensitive ? "hidden" : value == null ? "not set" : "empty"),
      Source: source,
    }),
  ];
}

/** Synonyms are ordered by precedence: the first overrides the others. @param {Config} config */
function source(config) {
  const [first, ...overridden] = config.synonyms;
  return [
    element("span", { title: config.source }, badge(sourceOf(config), isSet(config) ? "good" : "plain")),
    config.read_only && badge("read-only"),
    first && first.name !== config.name && note(`from ${first.name}`),
    overridden.map((other) => note(`overrides ${other.name} = ${other.value ?? "–"} (${sourceOf(other)})`)),
  ];
}

/** @type {import("./session.js").View} */
export async function quotas({ start }) {
  /** @type {{total: number, quotas: Quota[]}} */
  const { total, quotas } = await fetchJson("quotas", { start });
  return [
    tag("h1", "Quotas"),
    pager(quotas.length, total),
    table("quotas", quotas, {
      Entity: ({ entity }) =>
        Object.entries(entity).map(([kind, name]) => tag("div", badge(kind), name ?? tag("em", "default"))),
      Limits: ({ values }) =>
        Object.entries(values).map(([name, value]) =>
          tag("div", tag("code", name), ` ${number(value)}`, name.endsWith("byte_rate") && ` (${size(value)}/s)`),
        ),
    }),
  ];
}

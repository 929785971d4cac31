// Views of the Schema Registry: the list of subjects, and the versions of one subject.

import { fetchJson } from "./api.js";
import { FORMAT_NAMES } from "./decode.js";
import { tag } from "./dom.js";
import { indentedJson } from "./pretty.js";
import { badge, cards, checkbox, link, note, pager, search, table } from "./widgets.js";

/**
 * @typedef {{version: number, id: number, guid: string, format: string, deleted: boolean}} Version
 * @typedef {{name: string, compatibility: string, latest: Version}} SubjectSummary
 * @typedef {{compatibility: ?string, selected: Version, text: string, total: number, versions: Version[],
 *   references: {name: string, subject: string, version: number}[]}} Subject
 */

/** @param {Version} version */
const deletedBadge = ({ deleted }) => deleted && [" ", badge("deleted", "warn")];

/** @type {import("./session.js").View} */
export async function subjects(choices) {
  /** @type {{total: number, subjects: SubjectSummary[]}} */
  const { total, subjects } = await fetchJson("subjects", choices);
  return [
    tag("h1", "Schemas"),
    tag("form", search(), checkbox("Deleted subjects", "deleted"), pager(subjects.length, total)),
    table("subjects", subjects, {
      Subject: ({ name, latest }) => [link(name, "subject", { name }), deletedBadge(latest)],
      Format: ({ latest }) => FORMAT_NAMES[latest.format],
      Compatibility: (row) => badge(row.compatibility),
      "#Latest version": ({ latest }) => latest.version,
      "#Schema ID": ({ latest }) => latest.id,
    }),
  ];
}

/** @type {import("./session.js").View} */
export async function subject({ name = "", version, start }) {
  /** @type {Subject} */
  const found = await fetchJson("subject", { name, version, start });
  const { compatibility, selected, text, references, total, versions } = found;
  return [
    tag("h1", name),
    cards(
      ["Version", [selected.version, deletedBadge(selected)]],
      ["Schema ID", selected.id],
      ["Format", FORMAT_NAMES[selected.format]],
      ["Compatibility", compatibility?.replace("_", " ") ?? "–"],
    ),
    tag("h2", "Schema"),
    tag("pre.panel", selected.format === "PROTOBUF" ? text : indentedJson(text)),
    references.length > 0 && [
      tag("h2", "References"),
      table("references", references, {
        Name: (row) => tag("code", row.name),
        Subject: (row) => link(row.subject, "subject", { name: row.subject, version: row.version }),
        "#Version": (row) => row.version,
      }),
    ],
    tag("h2", "Versions"),
    !compatibility && note("Your ACLs allow only this version, because a schema that you may read refers to it."),
    pager(versions.length, total),
    table("versions", versions, {
      Version: (row) => [
        link(tag("span.unbroken", `Version ${row.version}`), "subject", { name, version: row.version, start }),
        row.version === selected.version && [" ", badge("shown", "good")],
        deletedBadge(row),
      ],
      Format: (row) => FORMAT_NAMES[row.format],
      GUID: (row) => tag("code", row.guid),
      "#Schema ID": (row) => row.id,
    }),
  ];
}

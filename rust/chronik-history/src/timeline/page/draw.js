// Paints the visible part of the lanes, and the overview with the axis.
/** @import { Item, Lane, Track } from "./types" */
import { anomalies, end, failures, faults, marks, outages } from "./events.js";
import { byId, clamp, seconds } from "./helpers.js";
import { HEADING_PX } from "./lanes.js";

export const canvas = /** @type {HTMLCanvasElement} */ (byId("canvas"));
export const overview = /** @type {HTMLCanvasElement} */ (byId("overview"));
export const chart = byId("chart");
export const view = {
  from: 0,
  to: end,
  width: 1,
  lanes: /** @type {Lane[]} */ ([]),
  requests: /** @type {Item[]} */ ([]),
  /** The selected item, then its parts. */
  selected: /** @type {Item[]} */ ([]),
};

const MARGIN_PX = 12;
const OVERVIEW_PX = 32;
const LABEL_CHARACTERS_MAX = 70;
/** Drawing order: later colours are painted over earlier ones. */
const LAYERS = ["empty", "other", "group", "transaction", "fetch", "produce", "fault", "error"];

/** @param {number} time */
export const xOf = (time, from = view.from, to = view.to) =>
  MARGIN_PX + ((time - from) / (to - from)) * (view.width - 2 * MARGIN_PX);
/** @param {number} x */
export const timeOf = (x, from = view.from, to = view.to) =>
  from + ((x - MARGIN_PX) / (view.width - 2 * MARGIN_PX)) * (to - from);

/** @type {CanvasRenderingContext2D} */
let pen;
/**
 * The bounding boxes of painted items, for hit testing.
 * @type {{item: Item, left: number, right: number, top: number, height: number}[]}
 */
let painted = [];
const palette = getComputedStyle(document.documentElement);

/** @param {HTMLCanvasElement} target @param {number} height */
function beginPainting(target, height) {
  target.style.height = `${height}px`;
  target.width = view.width * devicePixelRatio;
  target.height = height * devicePixelRatio;
  pen = /** @type {CanvasRenderingContext2D} */ (target.getContext("2d"));
  pen.scale(devicePixelRatio, devicePixelRatio);
  pen.font = "11px system-ui, sans-serif";
}

/** @param {string} colour */
function setColour(colour, alpha = 1) {
  pen.fillStyle = pen.strokeStyle = palette.getPropertyValue(`--${colour}`);
  pen.globalAlpha = alpha;
}

/**
 * Returns an item's left edge and width in pixels, with a minimum width so that it stays visible.
 * @param {Item} item
 */
function extent(item) {
  const [left, right] = [item.from, item.to].map((time) => Math.round(clamp(xOf(time), -4, view.width + 4)));
  return [left, Math.max(2, right - left - 1)];
}

/** @param {Item} item */
const isVisible = (item) => xOf(item.to) >= 0 && xOf(item.from) <= view.width;

/** @param {Item[]} row @param {number} top @param {number} height */
function paintBars(row, top, height) {
  for (const colour of LAYERS) {
    setColour(colour);
    let covered = -Infinity;
    for (const item of row) {
      if (item.colour !== colour) continue;
      const [left, width] = extent(item);
      if (left + width <= covered) continue;
      covered = left + width;
      // Errors are also taller, so that colour-blind users can distinguish them.
      const inset = colour === "error" ? 0 : Math.round(height / 6);
      pen.fillRect(left, top + inset, width, height - 2 * inset);
      painted.push({ item, left, right: covered, top, height });
    }
  }
}

/**
 * Paints labelled items. A label that does not fit on the right goes on the left if there is more space there.
 * @param {Item[]} row
 * @param {number} top
 * @param {number} height
 */
function paintLabelled(row, top, height) {
  let covered = -4;
  row.forEach((item, index) => {
    const [left, width] = extent(item);
    if (left + width <= covered && width <= 2) return;
    setColour(item.colour, 0.25);
    pen.fillRect(left, top + 1, width, height - 2);
    setColour(item.colour);
    pen.fillRect(left, top + 1, 3, height - 2);
    const box = { item, left, right: left + width, top, height };
    const after = (row[index + 1] ? xOf(row[index + 1].from) : view.width) - left - 10;
    const before = width > 40 ? 0 : left - covered - 14;
    const space = Math.max(before, after);
    if (space > 24) {
      const fullText = item.label ?? item.title;
      let text = fullText.slice(0, LABEL_CHARACTERS_MAX);
      while (pen.measureText(text).width > space) text = text.slice(0, -1);
      if (text !== fullText) text = `${text.slice(0, -2)}…`;
      const length = pen.measureText(text).width;
      const x = length <= after || after >= before ? left + 7 : left - length - 4;
      setColour(item.colour === "error" ? "error" : "ink");
      pen.fillText(text, x, top + 13);
      [box.left, box.right] = [Math.min(left, x), Math.max(box.right, x + length)];
    }
    covered = box.right;
    painted.push(box);
  });
}

/** @param {Track} track @param {Set<Item>} selected */
function paintTrack(track, selected) {
  track.rows.forEach((all, index) => {
    const row = all.filter(isVisible);
    const top = track.top + index * track.rowHeight;
    (track.hasLabels ? paintLabelled : paintBars)(row, top, track.rowHeight);
    setColour("ink");
    pen.lineWidth = 2;
    for (const [left, width] of row.filter((item) => selected.has(item)).map(extent)) {
      pen.strokeRect(left - 2, top, width + 4, track.rowHeight);
    }
  });
}

/** @param {Item[]} items @param {number} alpha @param {number} top @param {number} height */
function shade(items, alpha, top, height) {
  let covered = 0;
  for (const item of items.filter(isVisible)) {
    const [left, width] = extent(item);
    if (left + width <= covered) continue;
    setColour(item.colour, alpha);
    pen.fillRect(Math.max(left, covered), top, left + width - Math.max(left, covered), height);
    covered = left + width;
  }
}

function paintOverview() {
  const x = (/** @type {number} */ time) => xOf(time, 0, end);
  const columns = (/** @type {Item[]} */ items) => {
    const sums = new Uint32Array(Math.ceil(view.width / 3));
    for (const item of items) sums[Math.floor(x(item.from) / 3)]++;
    return sums;
  };
  const other = columns(view.requests);
  const most = Math.max(1, ...other);
  const error = columns(view.requests.filter((item) => item.colour === "error"));
  for (const [colour, sums] of Object.entries({ other, error })) {
    setColour(colour);
    for (const [index, sum] of sums.entries())
      pen.fillRect(index * 3, OVERVIEW_PX, 2, -Math.ceil(Math.sqrt(sum / most) * (OVERVIEW_PX - 5)));
  }
  for (const item of [...faults, ...anomalies, ...failures]) {
    setColour(item.colour);
    pen.fillRect(x(item.from), 0, Math.max(3, x(item.to) - x(item.from)), 3);
  }
  setColour("fetch", 0.1);
  pen.fillRect(x(view.from), 0, x(view.to) - x(view.from), OVERVIEW_PX);
  setColour("fetch");
  for (const time of [view.from, view.to]) pen.fillRect(x(time), 0, 1, OVERVIEW_PX);
}

/** Paints tick labels at round times about 100 pixels apart, and returns their x coordinates. */
function paintAxis() {
  const least = ((view.to - view.from) * 80) / view.width;
  const power = Math.floor(Math.log10(least));
  const step = ([1, 2, 5].find((factor) => factor * 10 ** power >= least) ?? 10) * 10 ** power;
  const ticks = [];
  setColour("muted");
  for (let time = Math.ceil(view.from / step) * step; time <= view.to; time += step) {
    const x = Math.round(xOf(time));
    const text = seconds(time, clamp(6 - power, 0, 6));
    if (x + 4 + pen.measureText(text).width < view.width) pen.fillText(text, x + 4, OVERVIEW_PX + 18);
    pen.fillRect(x, OVERVIEW_PX + 10, 1, 14);
    ticks.push(x);
  }
  return ticks;
}

function paint() {
  const { scrollTop, clientHeight } = chart;
  view.width = Math.max(100, canvas.clientWidth);
  beginPainting(overview, OVERVIEW_PX + 24);
  paintOverview();
  const ticks = paintAxis();
  beginPainting(canvas, clientHeight);
  setColour("line", 0.5);
  for (const x of ticks) pen.fillRect(x, 0, 1, clientHeight);
  shade(faults, 0.07, 0, clientHeight);
  for (const items of [marks, failures, anomalies, view.selected.slice(0, 1)]) shade(items, 0.13, 0, clientHeight);
  pen.translate(0, -scrollTop);
  painted = [];
  const selected = new Set(view.selected);
  view.lanes.forEach(({ top, height, section, node, tracks }, index) => {
    if (top + height < scrollTop || top - HEADING_PX > scrollTop + clientHeight) return;
    setColour("panel");
    if (view.lanes[index - 1]?.section !== section) pen.fillRect(0, top - HEADING_PX, view.width, HEADING_PX);
    setColour("line");
    pen.fillRect(0, top + height - 1, view.width, 1);
    shade(
      outages.filter((item) => item.node === node),
      0.12,
      top,
      height,
    );
    for (const track of tracks) paintTrack(track, selected);
  });
}

let frame = 0;
export function repaint() {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(paint);
}

/** Returns the topmost item under the pointer, or else a nearby item. @param {MouseEvent} event */
export function itemUnder({ offsetX, offsetY }) {
  const y = offsetY + chart.scrollTop;
  const row = painted.filter((box) => box.top <= y && y < box.top + box.height).reverse();
  const within = (/** @type {number} */ px) => row.find((box) => box.left - px <= offsetX && offsetX <= box.right + px);
  return (within(1) ?? within(6))?.item;
}

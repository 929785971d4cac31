// Zoom and selection, by pointer and by keyboard.
/** @import { Item, Track } from "./types" */

import { renderDetails } from "./details.js";
import { canvas, chart, itemUnder, overview, repaint, timeOf, view } from "./draw.js";
import { end } from "./events.js";
import { byId, clamp, element, seconds } from "./helpers.js";

const VIEW_US_MIN = 50;
const DRAG_PX_MIN = 4;
const tip = byId("tip");
/** A request appears in several tracks. Keyboard navigation continues in this one. @type {Track | undefined} */
let currentTrack;

/** @param {number} from @param {number} requestedLength in microseconds */
export function showRange(from, requestedLength = view.to - view.from) {
  const length = clamp(requestedLength, VIEW_US_MIN, end);
  view.from = clamp(from, 0, end - length);
  view.to = view.from + length;
  byId("range").textContent = [view.from, view.to].map((time) => seconds(time, length < 1e4 ? 6 : 3)).join(" – ");
  tip.hidden = true;
  repaint();
}

/** @param {number} factor @param {number} [at] the time that keeps its position on the screen */
function zoom(factor, at = view.selected[0]?.from) {
  const { from, to } = view;
  const fixed = at >= from && at <= to ? at : (from + to) / 2;
  const length = Math.max(VIEW_US_MIN, (to - from) * factor);
  showRange(fixed - ((fixed - from) * length) / (to - from), length);
}

export function zoomToSelected() {
  if (!view.selected.length) return;
  const from = view.selected.reduce((first, item) => Math.min(first, item.from), end);
  const to = view.selected.reduce((last, item) => Math.max(last, item.to), 0);
  const margin = (to - from) / 2 || (view.to - view.from) / 20;
  showRange(from - margin, to - from + 2 * margin);
}

const allTracks = () => view.lanes.flatMap((lane) => lane.tracks);

/** Shows an item's details and scrolls it into view. @param {Item} [item] */
export function select(item) {
  const story = byId("story");
  if (story.contains(document.activeElement)) canvas.focus({ preventScroll: true });
  view.selected = item ? [item, ...(item.parts?.() ?? [])] : [];
  story.replaceChildren();
  repaint();
  if (!item) return;
  const button = element("button", "Zoom to selection");
  button.onclick = zoomToSelected;
  story.append(...renderDetails(item, select), button);
  if (item.to < view.from || item.from > view.to) showRange(item.from - (view.to - view.from) / 2);
  const tracks = allTracks().filter((track) => track.items.includes(item));
  currentTrack = tracks.find((track) => track === currentTrack) ?? tracks[0];
  if (!currentTrack) return;
  const { top, rows, rowHeight } = currentTrack;
  chart.scrollTop = clamp(chart.scrollTop, top + rows.length * rowHeight - chart.clientHeight, top);
}

/** @param {number} along how many items to move within the track @param {number} across how many tracks to move */
function stepBy(along, across) {
  const tracks = allTracks();
  const [item] = view.selected;
  const index = currentTrack ? tracks.indexOf(currentTrack) : -1;
  currentTrack = tracks[clamp(index + across, 0, tracks.length - 1)];
  if (!currentTrack) return;
  const { items } = currentTrack;
  const distance = (/** @type {Item} */ other) => Math.abs(other.from - (item?.from ?? view.from));
  if (items.includes(item)) select(items[items.indexOf(item) + along] ?? item);
  else select(items.reduce((best, other) => (distance(other) < distance(best) ? other : best)));
}

/** @type {Record<string, () => void>} */
const KEYS = {
  ArrowLeft: () => stepBy(-1, 0),
  ArrowRight: () => stepBy(1, 0),
  ArrowUp: () => stepBy(0, -1),
  ArrowDown: () => stepBy(0, 1),
  Enter: zoomToSelected,
  Escape: () => select(),
  "+": () => zoom(0.5),
  "=": () => zoom(0.5),
  "-": () => zoom(2),
  0: () => showRange(0, end),
};
byId("in").onclick = KEYS["+"];
byId("out").onclick = KEYS["-"];
byId("all").onclick = KEYS[0];
document.onkeydown = (event) => {
  const isTaken = document.activeElement?.matches(event.key === "Enter" ? "input, select, button" : "input, select");
  if (isTaken || event.ctrlKey || event.metaKey || event.altKey || !KEYS[event.key]) return;
  event.preventDefault();
  if (event.key.startsWith("Arrow")) canvas.focus({ preventScroll: true });
  KEYS[event.key]();
};

let press = { x: 0, from: 0, isDrag: false };
canvas.onpointerdown = overview.onpointerdown = (event) => {
  press = { x: event.offsetX, from: view.from, isDrag: false };
  (event.target === canvas ? canvas : overview).setPointerCapture(event.pointerId);
};

/** @param {PointerEvent} event @param {HTMLElement} target */
function isDragging(event, target) {
  if (!target.hasPointerCapture(event.pointerId)) return false;
  press.isDrag ||= Math.abs(event.offsetX - press.x) >= DRAG_PX_MIN;
  return press.isDrag;
}

overview.onpointermove = (event) => {
  const [a, b] = [press.x, event.offsetX].map((x) => clamp(timeOf(x, 0, end), 0, end));
  if (isDragging(event, overview)) showRange(Math.min(a, b), Math.abs(a - b));
};
overview.onclick = (event) => {
  if (!press.isDrag) showRange(timeOf(event.offsetX, 0, end) - (view.to - view.from) / 2);
};
canvas.onpointermove = (event) => {
  if (isDragging(event, canvas)) return showRange(press.from + timeOf(press.x) - timeOf(event.offsetX));
  const item = itemUnder(event);
  canvas.style.cursor = item ? "pointer" : "grab";
  tip.hidden = !item;
  if (!item) return;
  tip.replaceChildren(...renderDetails(item, select));
  tip.style.left = `${clamp(event.clientX + 16, 0, innerWidth - tip.offsetWidth)}px`;
  tip.style.top = `${clamp(event.clientY + 16, 0, innerHeight - tip.offsetHeight)}px`;
};
canvas.onpointerleave = chart.onscroll = () => {
  tip.hidden = true;
  repaint();
};
canvas.onclick = (event) => {
  if (press.isDrag) return;
  currentTrack = allTracks()
    .filter((track) => track.top <= event.offsetY + chart.scrollTop)
    .pop();
  select(itemUnder(event));
};
canvas.ondblclick = (event) => zoom(0.25, timeOf(event.offsetX));
canvas.onwheel = (event) => {
  const { deltaX, deltaY } = event;
  if (event.ctrlKey || event.metaKey) zoom(Math.exp(clamp(deltaY, -40, 40) / 100), timeOf(event.offsetX));
  else if (Math.abs(deltaX) > Math.abs(deltaY)) showRange(view.from + timeOf(deltaX) - timeOf(0));
  else return;
  event.preventDefault();
};

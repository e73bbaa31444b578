// Draws the daily history of ui/backup_history.py: a strip of status marks, and a chart of the bytes stored each day.

import { el, joinParts, size } from "./parts.js";

const STATE_TEXTS = {
  made: { good: "backed up", partly: "backed up, but another failed", bad: "failed or damaged", running: "running", "": "no backup" },
  consistent: { good: "consistent", bad: "not consistent" },
  checked: { good: "fully checked", partly: "partly checked", bad: "a check found damage" },
  drilled: { good: "drill passed", bad: "a drill found a difference" },
};
const LABELS = { made: "Backup", consistent: "Consistent", checked: "Checked", drilled: "Drill" };
const MARKS = Object.keys(STATE_TEXTS);
const WIDTH = 10;
const DAY = new Intl.DateTimeFormat("en-GB", { month: "short", day: "numeric" });

/** Returns the status marks of a day or a backup as text. */
export const describeMarks = (marks) => joinParts(...MARKS.map((name) => STATE_TEXTS[name][marks[name]]));

/** Returns the date on which a day of the history ends. Each runs from noon to noon. */
const formatDay = (day) => DAY.format((day.from + 86400) * 1000);
const describeDay = (day) => `24 hours to noon on ${formatDay(day)}: ${joinParts(describeMarks(day), day.storedBytes !== null && `${size(day.storedBytes)} stored`)}`;

/** Returns an SVG with one column per day, which stretches to fill its container. */
function columns(days, height, label, draw) {
  const attributes = { viewBox: `0 0 ${days.length * WIDTH} ${height}`, preserveAspectRatio: "none", role: "img", "aria-label": label };
  return el("svg", attributes, days.map((day, index) => el("g", { transform: `translate(${index * WIDTH})` },
    el("title", describeDay(day)), el("rect.gap", { width: WIDTH, height }), draw(day))));
}

const box = (y, height) => ({ x: 1, y, width: WIDTH - 2, height });

/** Draws one status mark. States differ in shape as well as color, for color-blind users. */
function mark(name, day, y, height) {
  const state = day[name];
  return [
    el(`rect.${name}.${{ "": "none", partly: "none" }[state] ?? state}`, box(y, height)),
    state === "partly" && el(`rect.${name}.partly`, box(y + height / 2, height / 2)),
    state === "bad" && el("path.cross", { d: `M2.5 ${y + height * 0.2}l5 ${height * 0.6}m-5 0l5 ${-height * 0.6}` }),
  ];
}

function summary(days, name) {
  const states = Object.entries(STATE_TEXTS[name]).map(([state, text]) => [days.filter((it) => it[name] === state).length, text]);
  return states.filter(([count]) => count).map(([count, text]) => `${count} ${text}`).join(", ");
}

export function historyStrip(days) {
  const label = `Of ${days.length} days: ${joinParts(...MARKS.map((name) => summary(days, name)))}`;
  const draw = (day) => MARKS.map((name, row) => (row ? mark(name, day, 8 + row * 7, 5) : mark(name, day, 0, 13)));
  return el("div.strip", columns(days, 34, label, draw));
}

export function historyChart(days) {
  const maxBytes = Math.max(...days.map((day) => day.storedBytes ?? 0));
  const totalBytes = days.reduce((sum, day) => sum + (day.storedBytes ?? 0), 0);
  const bar = ({ storedBytes }) => {
    const height = Math.max(1, (100 * storedBytes) / (maxBytes || 1));
    return storedBytes !== null && el("rect.stored", box(100 - height, height));
  };
  const row = (name) => [
    el("small", LABELS[name]),
    columns(days, 10, summary(days, name) || `${LABELS[name]}: none`, (day) => mark(name, day, 0, 10)),
  ];
  return el("div.history",
    el("div.scale", el("small", maxBytes > 0 && size(maxBytes)), el("small", "Stored"), el("small", "0")),
    el("div.plot", columns(days, 100, `${size(totalBytes)} stored in ${days.length} days, at most ${size(maxBytes)} in one`, bar)),
    MARKS.map(row),
    el("div.days", [days[0], days[Math.floor((days.length - 1) / 2)], days.at(-1)].map((day) => el("small", formatDay(day)))));
}

export function legend(introduction) {
  const sample = (name, state, text) => el("span",
    el("svg", { viewBox: "0 0 10 10", "aria-hidden": true }, mark(name, { [name]: state }, 0, 10)), text);
  return el("p.legend.muted", el("span", introduction),
    sample("checked", "good", "yes"), sample("checked", "partly", "partly"), sample("made", "bad", "failed"),
    sample("made", "running", "running"), sample("made", "", "unknown"));
}

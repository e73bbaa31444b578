// Draws the nights of ui/backup_history.py: a strip of marks, and a plot of what each night has stored.

import { el, joined, size } from "./parts.js";

const WORDS = {
  made: { good: "backed up", partly: "backed up, but another failed", bad: "failed or damaged", running: "running", "": "no backup" },
  consistent: { good: "consistent", bad: "not consistent" },
  checked: { good: "fully checked", partly: "partly checked", bad: "a check found damage" },
  drilled: { good: "drill passed", bad: "a drill found a difference" },
};
const LABELS = { made: "Backup", consistent: "Consistent", checked: "Checked", drilled: "Drill" };
const MARKS = Object.keys(WORDS);
const WIDTH = 10;
const DAY = new Intl.DateTimeFormat("en-GB", { month: "short", day: "numeric" });

/** What the marks of a night or of a backup say. */
export const inWords = (marks) => joined(...MARKS.map((name) => WORDS[name][marks[name]]));

/** A night is named after the day on which it ends. */
const morning = (night) => DAY.format((night.from + 86400) * 1000);
const told = (night) => `24 hours to noon on ${morning(night)}: ${joined(inWords(night), night.storedBytes !== null && `${size(night.storedBytes)} stored`)}`;

/** One column for each night. It is stretched to its place. */
function columns(nights, height, label, draw) {
  const picture = { viewBox: `0 0 ${nights.length * WIDTH} ${height}`, preserveAspectRatio: "none", role: "img", "aria-label": label };
  return el("svg", picture, nights.map((night, index) => el("g", { transform: `translate(${index * WIDTH})` },
    el("title", told(night)), el("rect.gap", { width: WIDTH, height }), draw(night))));
}

const box = (y, height) => ({ x: 1, y, width: WIDTH - 2, height });

/** The shapes differ, too: not everybody can tell green from red. */
function mark(name, night, y, height) {
  const state = night[name];
  return [
    el(`rect.${name}.${{ "": "none", partly: "none" }[state] ?? state}`, box(y, height)),
    state === "partly" && el(`rect.${name}.partly`, box(y + height / 2, height / 2)),
    state === "bad" && el("path.cross", { d: `M2.5 ${y + height * 0.2}l5 ${height * 0.6}m-5 0l5 ${-height * 0.6}` }),
  ];
}

function summary(nights, name) {
  const states = Object.entries(WORDS[name]).map(([state, text]) => [nights.filter((it) => it[name] === state).length, text]);
  return states.filter(([count]) => count).map(([count, text]) => `${count} ${text}`).join(", ");
}

export function strip(nights) {
  const label = `Of ${nights.length} days: ${joined(...MARKS.map((name) => summary(nights, name)))}`;
  const draw = (night) => MARKS.map((name, row) => (row ? mark(name, night, 8 + row * 7, 5) : mark(name, night, 0, 13)));
  return el("div.strip", columns(nights, 34, label, draw));
}

export function history(nights) {
  const most = Math.max(...nights.map((night) => night.storedBytes ?? 0));
  const total = nights.reduce((sum, night) => sum + (night.storedBytes ?? 0), 0);
  const bar = ({ storedBytes }) => {
    const height = Math.max(1, (100 * storedBytes) / (most || 1));
    return storedBytes !== null && el("rect.stored", box(100 - height, height));
  };
  const row = (name) => [
    el("small", LABELS[name]),
    columns(nights, 10, summary(nights, name) || `${LABELS[name]}: none`, (night) => mark(name, night, 0, 10)),
  ];
  return el("div.history",
    el("div.scale", el("small", most > 0 && size(most)), el("small", "Stored"), el("small", "0")),
    el("div.plot", columns(nights, 100, `${size(total)} stored in ${nights.length} days, at most ${size(most)} in one`, bar)),
    MARKS.map(row),
    el("div.days", [nights[0], nights[Math.floor((nights.length - 1) / 2)], nights.at(-1)].map((night) => el("small", morning(night)))));
}

export function legend(introduction) {
  const sample = (name, state, text) => el("span",
    el("svg", { viewBox: "0 0 10 10", "aria-hidden": true }, mark(name, { [name]: state }, 0, 10)), text);
  return el("p.legend.muted", el("span", introduction),
    sample("checked", "good", "yes"), sample("checked", "partly", "partly"), sample("made", "bad", "failed"),
    sample("made", "running", "running"), sample("made", "", "unknown"));
}

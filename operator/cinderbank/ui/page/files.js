// The dialog with the files of a backup (ui/file_browser.py). A name goes back as the base64 in which it came.

import { call, date, el, find, joined, notice, number, size } from "./parts.js";
import { ofBackup } from "./restore.js";

const FOLLOW_MS = 500;
const LAST_SECOND = 8.64e12; // of a Date; a file system can hold later ones
const WAITING = {
  Starting: "Starting a virtual machine that reads the backup. Without KVM this takes up to a minute …",
  Busy: "Waiting for the current download or listing to finish …",
};

const dialog = find("#files");
const status = find("#files-status");
const listing = find("#files-listing");

let current; // the visit that the dialog shows
let step = 0; // counts the listings that were asked for, so that only the last one is shown

const named = (text) => el("bdi", { dir: "ltr" }, text); // a right-to-left name must not move its ending, or the text around it
const encoded = (path) => path.map((each) => each.base64);

function action(selector, contents, act, label) {
  const button = el(selector, { type: "button" }, label && { "aria-label": label }, contents);
  button.addEventListener("click", act);
  return button;
}

/** Repeats a request until the machine is free. Returns nothing once `isWanted` says no. */
async function patiently(name, request, onWaiting, isWanted = () => true) {
  while (isWanted()) {
    const answer = await call(name, request);
    if (!isWanted()) return;
    if (!answer.waiting) return answer;
    onWaiting(WAITING[answer.waiting]);
  }
}

function waitFor(text) {
  if (status.textContent !== text) status.replaceChildren(el("p.muted", text), el("progress", { "aria-label": text }));
}

async function browse(visit, fileSystem, path, start = 0) {
  const asked = ++step;
  waitFor("Reading …");
  try {
    const request = { visit: await visit.id, fileSystem, path: encoded(path), start };
    const folder = await patiently("list_files", request, waitFor, () => asked === step);
    if (!folder) return;
    const warning = folder.refusal || folder.caveat;
    status.replaceChildren(warning ? notice("warning", warning) : "");
    listing.replaceChildren(el("div", systems(visit, folder), !folder.refusal && [crumbs(visit, folder), rows(visit, folder)]));
    listing.focus({ preventScroll: true });
    dialog.scrollTo(0, 0);
  } catch (error) {
    if (asked !== step) return;
    status.replaceChildren(notice("bad", error.message));
    const choice = listing.querySelector("select");
    if (choice) choice.value = choice.dataset.shown;
  }
}

function systems(visit, { fileSystems, fileSystem }) {
  if (fileSystems.length < 2) return null;
  const option = (it) => el("option", { value: it.name }, joined(it.name, it.type, size(it.sizeBytes), it.label));
  const choice = el("select", { "data-shown": fileSystem ?? "" }, fileSystems.map(option));
  choice.value = fileSystem ?? "";
  choice.addEventListener("change", () => browse(visit, choice.value, []));
  return el("label.choice", "File system", choice);
}

function crumbs(visit, { fileSystem, path }) {
  const crumb = (text, depth) => action("button.plain", named(text), () => browse(visit, fileSystem, path.slice(0, depth)));
  return el("div.bar",
    el("div.crumbs", { role: "navigation", "aria-label": "Path" },
      crumb("Root", 0), path.map((each, index) => [" / ", crumb(each.name, index + 1)])),
    el("div.buttons", action("button", "Download this directory", () => download(visit, fileSystem, path))));
}

function rows(visit, { fileSystem, path, rows, total, start, size: most }) {
  if (!total) return el("div.card", el("p.muted", "This directory is empty."));
  const row = (file) => {
    const { name, kind, target, time } = file;
    const enter = () => browse(visit, fileSystem, [...path, file]);
    const save = () => download(visit, fileSystem, [...path, file]);
    return el("tr",
      el("td", ["folder", "link"].includes(kind) ? action("button.plain", [named(name), kind === "folder" && "/"], enter, `Open ${name}`) : named(name),
        target && el("small", "→ ", named(target))),
      el("td", kind === "file" ? size(file.sizeBytes) : el("span.muted", kind === "folder" ? "directory" : kind)),
      el("td", time && Math.abs(time) < LAST_SECOND ? date(time) : "–"),
      el("td", ["folder", "file"].includes(kind) && el("div.buttons", action("button", "Download", save, `Download ${name}`))));
  };
  const turn = (text, to) => action("button.plain", text, () => browse(visit, fileSystem, path, to));
  return [
    el("div.card", el("table",
      el("thead", el("tr", ["Name", "Size", "Modified", "Action"].map((label) => el("th", { scope: "col" }, label)))),
      el("tbody", rows.map(row)))),
    total > most && el("div.pager",
      start > 0 && turn("Previous", start - most),
      el("span.muted", `${number(start + 1)}–${number(start + rows.length)} of ${number(total)}`),
      start + most < total && turn("Next", start + most)),
  ];
}

/** One after the other: a ticket would grow old while it waits for the machine. */
function download(visit, fileSystem, path) {
  const line = el("div");
  const say = (severity, text) => {
    const next = notice(severity, el("b", named(path.at(-1)?.name ?? "Root")), ": ", text);
    if (line.textContent !== next.textContent) line.replaceChildren(next);
  };
  for (const done of dialog.querySelectorAll("#files-downloads .good")) done.parentNode.remove();
  find("#files-downloads").append(line);
  say("neutral", "Waiting …");
  visit.downloads = visit.downloads.then(async () => {
    try {
      const request = { visit: await visit.id, fileSystem, path: encoded(path) };
      const { ticket, sizeBytes } = await patiently("download", request, (text) => say("neutral", text));
      el("a", { href: `download/${ticket}`, download: "" }).click();
      for (;;) {
        await new Promise((resolve) => setTimeout(resolve, FOLLOW_MS));
        const { state, sentBytes, error } = await call("downloaded", { ticket });
        if (state === "failed") throw new Error(error);
        if (state === "done") return say("good", `Sent to the browser, ${size(sentBytes)}.`);
        say("neutral", `Downloading, ${size(sentBytes)}${sizeBytes ? ` of ${size(sizeBytes)}` : ""} …`);
      }
    } catch (error) {
      say("bad", `The download has failed. ${error.message}`);
      if (visit === current) return;
      line.firstChild.append(" ", action("button", "Dismiss", () => line.remove()));
      find(dialog.open ? "#files-downloads" : "#done").append(line);
    }
  });
}

export function openFiles(row) {
  const { namespace, bank, site, backupID } = row;
  current = { id: call("open_files", { namespace, bank, site, backupID }).then(({ visit }) => visit), downloads: Promise.resolve() };
  find("#files-title").textContent = `Files of ${row.volume || row.volumeID}`;
  find("#files-subject").textContent = ofBackup(row);
  listing.replaceChildren();
  find("#files-downloads").replaceChildren();
  dialog.showModal();
  browse(current, null, []);
}

/** If this request is lost, the machine ends when it has been idle. */
const leave = (visit) => visit.id.then((id) => call("close_files", { visit: id })).catch(() => {});

dialog.addEventListener("close", () => {
  if (dialog.open) return; // the event comes late, and the next visit has begun
  const visit = current;
  current = null;
  step += 1;
  visit?.downloads.then(() => leave(visit));
});
addEventListener("pagehide", () => current && leave(current));
find("#files-close").addEventListener("click", () => dialog.close());

// The file browser of a backup (ui/file_browser.py). File names are sent back in the base64 form that the server gave.

import { call, date, el, find, joinParts, notice, number, size } from "./parts.js";
import { describeBackup } from "./restore.js";

const POLL_MS = 500;
const MAX_DATE_SECONDS = 8.64e12; // the limit of a Date; a file system can hold later times
const WAITING = {
  Starting: "Starting a virtual machine that reads the backup. Without KVM this takes up to a minute …",
  Busy: "Waiting for the current download or listing to finish …",
};

const dialog = find("#files");
const status = find("#files-status");
const listing = find("#files-listing");

let current; // the browsing session that the dialog shows (`visit` in the API)
let latestRequest = 0; // numbers the listing requests, so that only the latest is shown

const fileName = (text) => el("bdi", { dir: "ltr" }, text); // a right-to-left name must not reorder its extension or nearby text
const encodePath = (path) => path.map((each) => each.base64);

function actionButton(selector, contents, onClick, label) {
  const button = el(selector, { type: "button" }, label && { "aria-label": label }, contents);
  button.addEventListener("click", onClick);
  return button;
}

/** Repeats a request while the virtual machine is starting or busy. Returns undefined once `isWanted` returns false. */
async function callWhenReady(name, request, onWaiting, isWanted = () => true) {
  while (isWanted()) {
    const response = await call(name, request);
    if (!isWanted()) return;
    if (!response.waiting) return response;
    onWaiting(WAITING[response.waiting]);
  }
}

function showProgress(text) {
  if (status.textContent !== text) status.replaceChildren(el("p.muted", text), el("progress", { "aria-label": text }));
}

async function browse(session, fileSystem, path, start = 0) {
  const requestNumber = ++latestRequest;
  showProgress("Reading …");
  try {
    const request = { visit: await session.id, fileSystem, path: encodePath(path), start };
    const folder = await callWhenReady("list_files", request, showProgress, () => requestNumber === latestRequest);
    if (!folder) return;
    const warning = folder.refusal || folder.caveat;
    status.replaceChildren(warning ? notice("warning", warning) : "");
    listing.replaceChildren(el("div", fileSystemSelect(session, folder), !folder.refusal && [breadcrumbs(session, folder), fileTable(session, folder)]));
    listing.focus({ preventScroll: true });
    dialog.scrollTo(0, 0);
  } catch (error) {
    if (requestNumber !== latestRequest) return;
    status.replaceChildren(notice("bad", error.message));
    const choice = listing.querySelector("select");
    if (choice) choice.value = choice.dataset.shown;
  }
}

function fileSystemSelect(session, { fileSystems, fileSystem }) {
  if (fileSystems.length < 2) return null;
  const option = (it) => el("option", { value: it.name }, joinParts(it.name, it.type, size(it.sizeBytes), it.label));
  const choice = el("select", { "data-shown": fileSystem ?? "" }, fileSystems.map(option));
  choice.value = fileSystem ?? "";
  choice.addEventListener("change", () => browse(session, choice.value, []));
  return el("label.choice", "File system", choice);
}

function breadcrumbs(session, { fileSystem, path }) {
  const crumb = (text, depth) => actionButton("button.plain", fileName(text), () => browse(session, fileSystem, path.slice(0, depth)));
  return el("div.bar",
    el("div.crumbs", { role: "navigation", "aria-label": "Path" },
      crumb("Root", 0), path.map((each, index) => [" / ", crumb(each.name, index + 1)])),
    el("div.buttons", actionButton("button", "Download this directory", () => download(session, fileSystem, path))));
}

function fileTable(session, { fileSystem, path, rows, total, start, size: pageSize }) {
  if (!total) return el("div.card", el("p.muted", "This directory is empty."));
  const row = (file) => {
    const { name, kind, target, time } = file;
    const enter = () => browse(session, fileSystem, [...path, file]);
    const save = () => download(session, fileSystem, [...path, file]);
    return el("tr",
      el("td", ["folder", "link"].includes(kind) ? actionButton("button.plain", [fileName(name), kind === "folder" && "/"], enter, `Open ${name}`) : fileName(name),
        target && el("small", "→ ", fileName(target))),
      el("td", kind === "file" ? size(file.sizeBytes) : el("span.muted", kind === "folder" ? "directory" : kind)),
      el("td", time && Math.abs(time) < MAX_DATE_SECONDS ? date(time) : "–"),
      el("td", ["folder", "file"].includes(kind) && el("div.buttons", actionButton("button", "Download", save, `Download ${name}`))));
  };
  const pageButton = (text, to) => actionButton("button.plain", text, () => browse(session, fileSystem, path, to));
  return [
    el("div.card", el("table",
      el("thead", el("tr", ["Name", "Size", "Modified", "Action"].map((label) => el("th", { scope: "col" }, label)))),
      el("tbody", rows.map(row)))),
    total > pageSize && el("div.pager",
      start > 0 && pageButton("Previous", start - pageSize),
      el("span.muted", `${number(start + 1)}–${number(start + rows.length)} of ${number(total)}`),
      start + pageSize < total && pageButton("Next", start + pageSize)),
  ];
}

/** Queues a download and shows its progress. They run one at a time, or a ticket could expire while the VM is busy. */
function download(session, fileSystem, path) {
  const line = el("div");
  const report = (severity, text) => {
    const next = notice(severity, el("b", fileName(path.at(-1)?.name ?? "Root")), ": ", text);
    if (line.textContent !== next.textContent) line.replaceChildren(next);
  };
  for (const done of dialog.querySelectorAll("#files-downloads .good")) done.parentNode.remove();
  find("#files-downloads").append(line);
  report("neutral", "Waiting …");
  session.downloads = session.downloads.then(async () => {
    try {
      const request = { visit: await session.id, fileSystem, path: encodePath(path) };
      const { ticket, sizeBytes } = await callWhenReady("download", request, (text) => report("neutral", text));
      el("a", { href: `download/${ticket}`, download: "" }).click();
      for (;;) {
        await new Promise((resolve) => setTimeout(resolve, POLL_MS));
        const { state, sentBytes, error } = await call("downloaded", { ticket });
        if (state === "failed") throw new Error(error);
        if (state === "done") return report("good", `Sent to the browser, ${size(sentBytes)}.`);
        report("neutral", `Downloading, ${size(sentBytes)}${sizeBytes ? ` of ${size(sizeBytes)}` : ""} …`);
      }
    } catch (error) {
      report("bad", `The download has failed. ${error.message}`);
      if (session === current) return;
      line.firstChild.append(" ", actionButton("button", "Dismiss", () => line.remove()));
      find(dialog.open ? "#files-downloads" : "#done").append(line);
    }
  });
}

export function openFiles(row) {
  const { namespace, bank, site, backupID } = row;
  current = { id: call("open_files", { namespace, bank, site, backupID }).then(({ visit }) => visit), downloads: Promise.resolve() };
  find("#files-title").textContent = `Files of ${row.volume || row.volumeID}`;
  find("#files-subject").textContent = describeBackup(row);
  listing.replaceChildren();
  find("#files-downloads").replaceChildren();
  dialog.showModal();
  browse(current, null, []);
}

/** Ends a browsing session. If this request is lost, the virtual machine stops after its idle timeout. */
const closeSession = (session) => session.id.then((id) => call("close_files", { visit: id })).catch(() => {});

dialog.addEventListener("close", () => {
  if (dialog.open) return; // the event arrived after the next session began
  const session = current;
  current = null;
  latestRequest += 1;
  session?.downloads.then(() => closeSession(session));
});
addEventListener("pagehide", () => current && closeSession(current));
find("#files-close").addEventListener("click", () => dialog.close());

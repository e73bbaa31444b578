// Shows the lists of ui/lists.py and keeps them current. View, search and position are in the address.

import { age, call, date, el, find, joined, notice, number, prose, size, whatToDo } from "./parts.js";
import { openRestore } from "./restore.js";

const REFRESH_MS = 1000;
const ROWS = 50;
const ROWS_IN_OVERVIEW = 6;
const PROBLEMS_IN_OVERVIEW = 2;
const OVERVIEW = ["problems", "running", "volumes", "banks"];

const address = (place) => `#${new URLSearchParams(place)}`;
const link = (place, ...contents) => el("a", { href: address(place), "data-key": address(place) }, contents);
const badge = (severity, text) => el(`span.badge.${severity}`, text);
const lines = (first, second) => [el("div", first), second && el("small", second)];
const when = (unixTime) => lines(age(unixTime), unixTime && date(unixTime));
const claim = (row) => row.claim && `claim ${row.claim}`;
const health = (fault, good) => (fault ? badge("bad", fault) : badge("good", good));

/** The plan of the restore has all of them in full. */
const newer = ([first, ...more]) => first && el("small.newer", first, more.length > 0 && ` (and ${more.length} more)`);

function restoreButton(backup) {
  return el("button", "Restore", {
    "aria-label": `Restore ${backup.volume || backup.volumeID} as of ${date(backup.time)}`,
    "data-backup": JSON.stringify(backup),
    "data-key": joined(backup.namespace, backup.bank, backup.site, backup.backupID),
  });
}

/** Returns a function that shows rows. `columns` has a function for each heading. */
function table(columns) {
  const cells = (row) => Object.entries(columns).map(([label, cell]) => el("td", { "data-label": label }, cell(row)));
  return (rows) => el("table",
    el("thead", el("tr", Object.keys(columns).map((label) => el("th", { scope: "col" }, label)))),
    el("tbody", rows.map((row) => el("tr", cells(row)))));
}

function progress(run) {
  if (!run.running) return el("small", run.message);
  return [
    el("progress", { max: 100, value: run.percent ?? 0, "aria-label": `Progress of ${run.name}` }),
    lines(run.progress?.replaceAll("  ", " · "), run.message),
  ];
}

const runs = table({
  Run: (row) => lines([`${row.what} `, el("b", row.volume)], `${row.namespace}/${row.name}`),
  Phase: (row) => badge({ Completed: "good", Failed: "bad" }[row.phase] ?? "neutral", row.phase),
  Progress: progress,
  Time: (row) => lines(age(row.time), row.running ? "created" : "ended"),
});

function problem(group) {
  const more = group.count - group.objects.length;
  return el("article",
    el("h3", badge("bad", group.reason), " ", prose(group.meaning)),
    el("ul", group.objects.map((each) => el("li",
      el("small", joined(`${each.what} ${each.namespace}/${each.name}`, each.volume, each.time && age(each.time))),
      each.message))),
    more > 0 && el("p", link({ view: "problems", search: group.reason }, `and ${number(more)} more`)),
    whatToDo(group));
}

const LISTS = {
  problems: { title: "Problems", empty: "No problem is reported.", show: (rows) => rows.map(problem) },
  running: { title: "Running", empty: "Nothing is running.", show: runs },
  activity: { title: "Activity", empty: "There are no backups, restores or checks.", show: runs },
  volumes: {
    title: "Volumes",
    empty: "No volume is known yet. `cinderbank backup VOLUME` makes the first backup.",
    show: table({
      Volume: (row) => [lines(
        link({ view: "backups", search: row.volumeID }, el("b", row.volume || row.volumeID)),
        joined(claim(row), row.namespace, row.site, row.volumeID.slice(0, 8))), newer(row.warnings)],
      State: (row) => badge(row.severity, row.state),
      "Newest backup": (row) => row.newest && [when(row.newest.time), row.warnings.length > 0 && badge("warning", "Not the newest")],
      Backups: (row) => lines(number(row.backups), row.policy && `policy ${row.policy}`),
      Action: (row) => row.newest && restoreButton(row.newest),
    }),
  },
  backups: {
    title: "Backups",
    empty: "There are no backups yet.",
    show: table({
      Volume: (row) => lines(el("b", row.volume || row.volumeID), joined(claim(row), row.namespace, row.backupID)),
      State: (row) => health(row.fault, "Ready"),
      Snapshot: (row) => when(row.time),
      Bank: (row) => lines(row.bank, joined(row.site, row.sizeGiB && size(row.sizeGiB * 2 ** 30))),
      Action: restoreButton,
    }),
  },
  banks: {
    title: "Banks",
    empty: "There is no bank. `cinderbank init` creates one.",
    show: table({
      Bank: (row) => lines(el("b", row.name), joined(row.namespace, row.site)),
      State: (row) => health(row.fault, "Ready"),
      Backups: (row) => lines(number(row.backups), row.stored),
      "Copies in": (row) => lines(row.copyTo ?? "–", row.uncopied && `${number(row.uncopied)} not copied yet`),
    }),
  },
};

function tiles({ counts, complete }) {
  const tile = (view, count, severity, label) => el(`a.${complete && count ? severity : "muted"}`,
    { href: address({ view }), "data-key": label }, el("b", complete ? number(count) : "–"), label);
  return el("div.tiles",
    tile("volumes", counts.protected, "good", counts.protected === 1 ? "Volume protected" : "Volumes protected"),
    tile("volumes", counts.atRisk, "bad", "At risk"),
    counts.otherSites > 0 && tile("volumes", counts.otherSites, "neutral", "At other sites"),
    tile("running", counts.running, "neutral", "Running"),
    tile("problems", counts.problems, "bad", counts.problems === 1 ? "Problem" : "Problems"));
}

function pager(name, { total, start, rows }, { view, search }) {
  if (rows.length === total) return null;
  if (view === "overview") return link({ view: name, search }, "Show all");
  const step = (text, to) => link({ view, search, start: to }, { "data-key": text }, text);
  return el("div.pager",
    start > 0 && step("Previous", start - ROWS),
    el("span.muted", `${number(start + 1)}–${number(start + rows.length)}`),
    start + ROWS < total && step("Next", start + ROWS));
}

function section(name, data, place) {
  const { title, empty, show } = LISTS[name];
  const page = data.lists[name];
  // Half of the objects would give wrong verdicts, such as "No backup".
  const isKnown = data.complete || (page.total > 0 && !["volumes", "problems"].includes(name));
  if (!isKnown) return el("section", el("header", el("h2", title)), el("div.card", el("p.muted", "Not known yet.")));
  return el("section", { id: name },
    el("header", el("h2", title, " ", el("span.muted", number(page.total))), pager(name, page, place)),
    el("div.card", page.total ? show(page.rows) : el("p.muted", place.search ? "Nothing matches the search." : prose(empty))),
    ["volumes", "backups"].includes(name) && data.notes.map((text) => el("p.muted", prose(text))));
}

function notices({ outage, currentAt, loading, objects, forbidden }) {
  return [
    outage && notice("bad",
      el("b", outage.title), currentAt && ` This is the state of ${date(currentAt)}.`, " The page keeps trying.",
      el("small", prose(outage.detail))),
    loading && notice("neutral", `Reading the cluster: ${number(objects)} objects so far. The lists are incomplete.`),
    ...forbidden.map((text) => notice("warning", prose(text))),
  ];
}

/** Changes only what differs, so that selected text, a click in progress and the place of a screen reader stay. */
function update(parent, contents) {
  const wanted = contents.filter(Boolean);
  wanted.forEach((node, index) => {
    const old = parent.childNodes[index];
    if (!old) parent.append(node);
    else if (!old.cloneNode().isEqualNode(node.cloneNode())) old.replaceWith(node);
    else if (!old.isEqualNode(node)) update(old, [...node.childNodes]);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

function draw(data, place) {
  const focused = document.activeElement;
  if (place.view === "overview") data.lists.problems.rows.splice(PROBLEMS_IN_OVERVIEW);
  const sections = Object.keys(data.lists).map((name) => section(name, data, place));
  update(find("main"), [place.view === "overview" && !place.search && tiles(data), ...sections]);
  if (!focused.isConnected) {
    const moved = find(`[data-key="${CSS.escape(focused.dataset.key)}"]`);
    (moved ?? find("main")).focus({ preventScroll: true });
  }
  update(find("#notices"), notices(data));
  const scope = data.namespace ? `namespace ${data.namespace}` : "all namespaces";
  update(find("#scope"), [new Text(joined(`Cluster ${data.server}`, scope))]);
  find("main").classList.toggle("outdated", Boolean(data.outage));
}

function currentPlace() {
  const { view, search = "", start, code } = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
  return { view: Object.hasOwn(LISTS, view) ? view : "overview", search, start: parseInt(start) || 0, code };
}

let timer;
let isBusy = false;

/** Only one request runs at a time. If the address has changed meanwhile, the next one follows at once. */
async function refresh() {
  if (isBusy) return;
  isBusy = true;
  clearTimeout(timer);
  const asked = location.hash;
  const { view, search, start } = currentPlace();
  const wanted = view === "overview" ? { lists: OVERVIEW, size: ROWS_IN_OVERVIEW } : { lists: [view], size: ROWS, start };
  try {
    const data = await call("view", { ...wanted, search });
    if (asked === location.hash) draw(data, { view, search });
  } catch (error) {
    update(find("#notices"), [notice("bad", prose(error.message))]);
    find("main").classList.add("outdated");
  }
  isBusy = false;
  if (!document.hidden) timer = setTimeout(refresh, asked === location.hash ? REFRESH_MS : 0);
}

async function navigate() {
  const { view, search, code } = currentPlace();
  if (code) {
    history.replaceState(null, "", location.pathname);
    // A used link is no error if this browser has the token already. If not, `refresh` says so.
    await call("login", {}, code).then(({ token }) => (localStorage.token = token), () => {});
  }
  find("#search").value = search;
  document.title = joined(LISTS[view]?.title, "cinderbank");
  for (const tab of document.querySelectorAll("nav a")) tab.ariaCurrent = tab.hash === address({ view }) ? "page" : null;
  scrollTo(0, 0);
  refresh();
}

find("#search").addEventListener("input", ({ target }) => {
  history.replaceState(null, "", address({ view: currentPlace().view, search: target.value }));
  refresh();
});
find("main").addEventListener("click", ({ target }) => {
  if (target.dataset.backup) openRestore(JSON.parse(target.dataset.backup));
});
addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.target.closest("input, dialog")) return;
  event.preventDefault();
  find("#search").focus();
  find("#search").select();
});
document.addEventListener("visibilitychange", refresh);
addEventListener("hashchange", navigate);
navigate();

// Shows the lists and keeps them current. View, search and position are in the address.

import { MUTATIONS } from "./mutations.js";
import { announce, openDialog } from "./dialog.js";
import { openFiles } from "./files.js";
import { LISTS, address, link, volume } from "./lists.js";
import { age, call, date, el, find, joined, notice, number, prose } from "./parts.js";

const REFRESH_MS = 1000;
const FIRST_ROWS_MS = 50;
const OLD_CATALOG_SECONDS = 60;
const ROWS = 50;
const ROWS_IN_OVERVIEW = 6;
const PROBLEMS_IN_OVERVIEW = 2;
const NIGHTS_OF_ONE_VOLUME = 31;
const OVERVIEW = ["problems", "running", "volumes", "policies", "standbys", "banks"];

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

function pager(name, { total, start, rows }, place) {
  const { view, search } = place;
  if (rows.length === total) return null;
  if (view === "overview") return link({ view: name, search }, "Show all");
  const step = (text, to) => link({ ...place, start: to }, { "data-key": text }, text);
  return el("div.pager",
    start > 0 && step("Previous", start - ROWS),
    el("span.muted", `${number(start + 1)}–${number(start + rows.length)}`),
    start + ROWS < total && step("Next", start + ROWS));
}

function catalogAge({ namespace, name, syncedAt }) {
  const text = syncedAt ? `Backups in the banks as of ${date(syncedAt)} (${age(syncedAt)}).` : `Bank ${namespace}/${name} has not been synced yet.`;
  return el("p.muted.catalog", text, " ", el("button.plain", { "data-key": "sync" }, "Refresh"));
}

async function syncCatalogs() {
  try {
    const { requested, refusal } = await call("refresh", { namespace: currentPlace().namespace });
    if (requested && !refusal) announce("good", `Asked the operator to sync ${requested} bank${requested === 1 ? "" : "s"}.`);
    else announce("warning", prose(refusal || "No catalog can be refreshed now. `cinderbank describe bank/NAME` shows its state."));
  } catch (error) {
    announce("bad", error.message);
  }
}

function section(name, data, place) {
  const { title, empty, show: whole, early = whole, legend } = LISTS[name];
  const page = data.lists[name];
  if (LISTS[name].optional && place.view === "overview" && !page.total) return null;
  const isHead = place.view === "volume" && name === "volumes";
  if (isHead && data.complete && page.total) return volume(page.rows[0]);
  const show = data.complete ? whole : page.total > 0 && !isHead && early;
  if (!show) return el("section", el("header", el("h2", title)), el("div.card", el("p.muted", "Not known yet.")));
  const hasBackups = ["volumes", "backups"].includes(name);
  const nothing = place.search || isHead ? "Nothing matches the search." : prose(empty);
  return el("section", { id: name },
    el("header", el("h2", title, " ", el("span.muted", number(page.total))), pager(name, page, place)),
    hasBackups && data.oldestCatalog && catalogAge(data.oldestCatalog),
    el("div.card", page.total ? show(page.rows) : el("p.muted", nothing)),
    data.complete && page.total > 0 && legend?.(),
    hasBackups && data.notes.map((text) => el("p.muted", prose(text))));
}

function notices({ outage, currentAt, loading, objects, forbidden }) {
  return [
    outage && notice("bad",
      el("b", outage.title), currentAt && ` The data shown is from ${date(currentAt)}.`, " The web UI keeps retrying.",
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
  const cluster = data.context ? `Context ${data.context} (${data.server})` : `Cluster ${data.server}`;
  update(find("#scope"), [new Text(joined(cluster, scope))]);
  find("#scope").dataset.context = data.context ?? ""; // for the plans of dialog.js
  find("main").classList.toggle("outdated", Boolean(data.outage));
}

function currentPlace() {
  const { view, search = "", start, code, namespace, id } = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
  const position = { search, start: parseInt(start) || 0, code };
  if (view === "volume" && namespace && id) return { view, namespace, id, ...position, search: "" };
  return { view: Object.hasOwn(LISTS, view) ? view : "overview", ...position };
}

function wantedFor({ view, search, namespace, id }, start) {
  const noon = new Date(Date.now() - 12 * 3600_000).setHours(12, 0, 0, 0) / 1000;
  if (view === "overview") return { lists: OVERVIEW, size: ROWS_IN_OVERVIEW, search, noon };
  if (view !== "volume") return { lists: [view], size: ROWS, start, search, noon };
  return { lists: ["volumes", "backups"], size: ROWS, start, noon, volume: [namespace, id], nights: NIGHTS_OF_ONE_VOLUME };
}

let timer;
let isBusy = false;
let isNewView = true;

/** Only one request runs at a time. If the address has changed meanwhile, the next one follows at once. */
async function refresh() {
  if (isBusy) return;
  isBusy = true;
  clearTimeout(timer);
  const asked = location.hash;
  const { start, code, ...place } = currentPlace();
  let pause = REFRESH_MS;
  try {
    const data = await call("view", wantedFor(place, start));
    if (asked === location.hash) draw(data, place);
    if (isNewView && data.complete && (data.lists.volumes || data.lists.backups)) {
      isNewView = false;
      // If this fails, the list still says how old it is.
      call("refresh", { namespace: place.namespace, olderThanSeconds: OLD_CATALOG_SECONDS }).catch(() => {});
    }
    if (data.loading && data.objects < ROWS) pause = FIRST_ROWS_MS;
  } catch (error) {
    update(find("#notices"), [notice("bad", prose(error.message))]);
    find("main").classList.add("outdated");
  }
  isBusy = false;
  if (!document.hidden) timer = setTimeout(refresh, asked === location.hash ? pause : 0);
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
  const current = address({ view: view === "volume" ? "volumes" : view });
  for (const tab of document.querySelectorAll("nav a")) tab.ariaCurrent = tab.hash === current ? "page" : null;
  scrollTo(0, 0);
  isNewView = true;
  refresh();
}

find("#search").addEventListener("input", ({ target }) => {
  const { view } = currentPlace();
  if (view === "volume") return location.assign(address({ view: "volumes", search: target.value }));
  history.replaceState(null, "", address({ view, search: target.value }));
  refresh();
});
find("main").addEventListener("click", ({ target }) => {
  if (target.dataset.key === "sync") syncCatalogs();
  else if (target.dataset.deed === "files") openFiles(JSON.parse(target.dataset.subject));
  else if (target.dataset.deed) openDialog(MUTATIONS[target.dataset.deed](JSON.parse(target.dataset.subject)));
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

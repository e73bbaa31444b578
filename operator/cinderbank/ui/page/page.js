// Shows the lists and keeps them current. The route (view, search and page offset) is in the URL fragment.

import { MUTATIONS } from "./mutations.js";
import { announce, openDialog } from "./dialog.js";
import { openFiles } from "./files.js";
import { LISTS, address, link, volumeHeader } from "./lists.js";
import { age, call, date, el, find, joinParts, notice, number, prose } from "./parts.js";
import { askForPermissions, guard, refusalNotes } from "./permissions.js";

const REFRESH_MS = 1000;
const FIRST_ROWS_MS = 50;
const MAX_CATALOG_AGE_SECONDS = 60;
const ROWS = 50;
const ROWS_IN_OVERVIEW = 6;
const PROBLEMS_IN_OVERVIEW = 2;
const VOLUME_HISTORY_DAYS = 31;
const OVERVIEW = ["problems", "clusterBanks", "running", "volumes", "retained", "policies", "standbys", "banks"];
const VOLUME_FILTERS = { protected: "Protected volumes", atRisk: "Volumes at risk", otherSites: "Volumes at other sites" };

/** Formats a number of volumes, of which there may be more than are known. It is never 0 then. */
function lowerBound(count, isUnknown) {
  if (!isUnknown) return number(count);
  return count ? `${number(count)}+` : "Unknown";
}

function tiles({ counts, complete }) {
  const tile = (route, count, severity, label, text = number(count)) => el(`a.${complete && text !== "0" ? severity : "muted"}`,
    { href: address(route), "data-key": label }, el("b", complete ? text : "–"), label);
  const volumes = (only) => ({ view: "volumes", only });
  return el("div.tiles",
    tile(volumes("protected"), counts.protected, "good", counts.protected === 1 ? "Volume protected" : "Volumes protected"),
    tile(volumes("atRisk"), counts.atRisk, counts.atRisk ? "bad" : "warning", "At risk", lowerBound(counts.atRisk, counts.unknown)),
    counts.otherSites > 0 && tile(volumes("otherSites"), counts.otherSites, "neutral", "At other sites"),
    tile({ view: "running" }, counts.running, "neutral", "Running"),
    tile({ view: "problems" }, counts.problems, "bad", counts.problems === 1 ? "Problem" : "Problems"));
}

function pager(name, { total, start, rows }, route) {
  const { view, search } = route;
  if (rows.length === total) return null;
  if (view === "overview") return link({ view: name, search }, "Show all");
  const pageLink = (text, to) => link({ ...route, start: to }, { "data-key": text }, text);
  return el("div.pager",
    start > 0 && pageLink("Previous", start - ROWS),
    el("span.muted", `${number(start + 1)}–${number(start + rows.length)}`),
    start + ROWS < total && pageLink("Next", start + ROWS));
}

function catalogAge({ namespace, name, syncedAt }, isInOneNamespace) {
  const text = syncedAt ? `Backups in the banks as of ${date(syncedAt)} (${age(syncedAt)}).` : `Bank ${namespace}/${name} has not been synced yet.`;
  return el("p.muted.catalog", text, " ", el("button.plain", { "data-key": "sync" }, isInOneNamespace && guard(namespace, "sync"), "Refresh"));
}

async function syncCatalogs() {
  try {
    const { requested, refusal } = await call("refresh", { namespace: currentRoute().namespace });
    if (requested && !refusal) announce("good", `Asked the operator to sync ${requested} bank${requested === 1 ? "" : "s"}.`);
    else announce("warning", prose(refusal || "No catalog can be refreshed now. `cinderbank describe bank/NAME` shows its state."));
  } catch (error) {
    announce("bad", error.message);
  }
}

/** Says which volumes are unknown, and offers to ask Cinder for those of other namespaces than the user's own. */
function gapNotice({ text, details, unread }) {
  const listButton = (namespace) => el("button", { "data-project": namespace, "data-key": `project ${namespace}` }, `List the volumes of ${namespace}`);
  return notice("warning", prose(text), details.map((each) => el("small", each)), unread.length > 0 && el("div.buttons", unread.map(listButton)));
}

async function readProject(namespace) {
  announce("neutral", `Asking Cinder with the credentials of namespace ${namespace} …`);
  await call("read_project", { namespace }).catch((error) => announce("bad", error.message));
  refresh();
}

function emptyText(name, { search, only }) {
  if (search) return "Nothing matches the search.";
  return only ? "No volume is in this state." : prose(LISTS[name].empty);
}

function unknownVolume({ namespace, id }) {
  return el("section", { id: "volume" },
    el("header", el("h2", "Unknown volume"), link({ view: "volumes" }, "Show all volumes")),
    el("div.card", el("p", `No volume with the ID ${id} is known in namespace ${namespace}. It may have been deleted with all its backups.`)));
}

function section(name, data, route) {
  const { show: showComplete, early = showComplete, legend } = LISTS[name];
  const title = VOLUME_FILTERS[route.only] ?? LISTS[name].title;
  const page = data.lists[name];
  if (LISTS[name].optional && route.view === "overview" && !page.total) return null;
  const isVolumeHeader = route.view === "volume" && name === "volumes";
  if (route.view === "volume" && data.complete && !data.lists.volumes.total) return isVolumeHeader && unknownVolume(route);
  if (isVolumeHeader && data.complete) return volumeHeader(page.rows[0]);
  const show = data.complete ? showComplete : page.total > 0 && !isVolumeHeader && early;
  if (!show) return el("section", el("header", el("h2", title)), el("div.card", el("p.muted", "Not known yet.")));
  const hasBackups = ["volumes", "backups"].includes(name);
  const isUnknown = name === "volumes" && data.counts.unknown && !route.search && [undefined, "atRisk"].includes(route.only);
  return el("section", { id: name },
    el("header", el("h2", title, " ", el("span.muted", lowerBound(page.total, isUnknown))),
      route.only && link({ view: name, search: route.search }, "Show all volumes"),
      pager(name, page, route)),
    hasBackups && data.oldestCatalog && catalogAge(data.oldestCatalog, data.bankNamespaces === 1 || route.namespace),
    name === "volumes" && data.gaps.map(gapNotice),
    page.total ? el("div.card", show(page.rows)) : !isUnknown && el("div.card", el("p.muted", emptyText(name, route))),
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

/** Updates only the nodes that differ, to preserve selected text, a click in progress and a screen reader's position. */
function patchChildren(parent, contents) {
  const wanted = contents.filter(Boolean);
  wanted.forEach((node, index) => {
    const old = parent.childNodes[index];
    if (!old) parent.append(node);
    else if (!old.cloneNode().isEqualNode(node.cloneNode())) old.replaceWith(node);
    else if (!old.isEqualNode(node)) patchChildren(old, [...node.childNodes]);
  });
  while (parent.childNodes.length > wanted.length) parent.lastChild.remove();
}

function draw(data, route) {
  const focused = document.activeElement;
  if (route.view === "overview") data.lists.problems.rows.splice(PROBLEMS_IN_OVERVIEW);
  const sections = Object.keys(data.lists).map((name) => section(name, data, route));
  patchChildren(find("main"), [route.view === "overview" && !route.search && tiles(data), ...sections]);
  patchChildren(find("#refusals"), [refusalNotes(sections)]);
  if (!focused.isConnected) {
    const moved = find(`[data-key="${CSS.escape(focused.dataset.key)}"]`);
    (moved ?? find("main")).focus({ preventScroll: true });
  }
  patchChildren(find("#notices"), notices(data));
  const scope = data.namespace ? `namespace ${data.namespace}` : "all namespaces";
  const cluster = data.context ? `Context ${data.context} (${data.server})` : `Cluster ${data.server}`;
  patchChildren(find("#scope"), [new Text(joinParts(cluster, scope))]);
  find("#scope").dataset.context = data.context ?? ""; // for the plans of dialog.js
  find("main").classList.toggle("outdated", Boolean(data.outage));
}

function currentRoute() {
  const { view, search = "", start, code, namespace, id, only } = Object.fromEntries(new URLSearchParams(location.hash.slice(1)));
  const position = { search, start: parseInt(start) || 0, code };
  if (view === "volume" && namespace && id) return { view, namespace, id, ...position, search: "" };
  if (view === "volumes" && Object.hasOwn(VOLUME_FILTERS, only)) return { view, only, ...position };
  return { view: Object.hasOwn(LISTS, view) ? view : "overview", ...position };
}

function viewRequest({ view, search, namespace, id, only }, start) {
  const noon = new Date(Date.now() - 12 * 3600_000).setHours(12, 0, 0, 0) / 1000;
  if (view === "overview") return { lists: OVERVIEW, size: ROWS_IN_OVERVIEW, search, noon };
  if (view !== "volume") return { lists: [view], size: ROWS, start, search, noon, only };
  return { lists: ["volumes", "backups"], size: ROWS, start, noon, volume: [namespace, id], nights: VOLUME_HISTORY_DAYS };
}

let timer;
let isBusy = false;
let isNewView = true;

/** Fetches and draws the view, one request at a time. If the route has changed meanwhile, the next follows at once. */
async function refresh() {
  if (isBusy) return;
  isBusy = true;
  clearTimeout(timer);
  const requestedHash = location.hash;
  const { start, code, ...route } = currentRoute();
  let delayMs = REFRESH_MS;
  try {
    const data = await call("view", viewRequest(route, start));
    if (requestedHash === location.hash) draw(data, route);
    askForPermissions(refresh);
    if (isNewView && data.complete && (data.lists.volumes || data.lists.backups)) {
      isNewView = false;
      // If this fails, the list still shows the catalog's age.
      call("refresh", { namespace: route.namespace, olderThanSeconds: MAX_CATALOG_AGE_SECONDS }).catch(() => {});
    }
    if (data.loading && data.objects < ROWS) delayMs = FIRST_ROWS_MS;
  } catch (error) {
    patchChildren(find("#notices"), [notice("bad", prose(error.message))]);
    find("main").classList.add("outdated");
  }
  isBusy = false;
  if (!document.hidden) timer = setTimeout(refresh, requestedHash === location.hash ? delayMs : 0);
}

async function navigate(event) {
  const { view, search, code } = currentRoute();
  const dialog = find("dialog[open]");
  dialog?.close();
  // The page is inert behind a dialog, so this was the browser's Back. It closes the dialog, and the page stays.
  if (dialog && !code) return history.pushState(null, "", event.oldURL);
  if (code) {
    history.replaceState(null, "", location.pathname);
    // An already used login link is harmless if this browser has the token. Otherwise `refresh` reports the error.
    await call("login", {}, code).then(({ token }) => (localStorage.token = token), () => {});
  }
  find("#search").value = search;
  document.title = joinParts(LISTS[view]?.title, "cinderbank");
  const current = address({ view: view === "volume" ? "volumes" : view });
  for (const tab of document.querySelectorAll("nav a")) tab.ariaCurrent = tab.hash === current ? "page" : null;
  scrollTo(0, 0);
  isNewView = true;
  refresh();
}

find("#search").addEventListener("input", ({ target }) => {
  const { view, only } = currentRoute();
  if (view === "volume") return location.assign(address({ view: "volumes", search: target.value }));
  history.replaceState(null, "", address({ view, ...(only && { only }), search: target.value }));
  refresh();
});
find("main").addEventListener("click", ({ target }) => {
  if (target.dataset.key === "sync") syncCatalogs();
  else if (target.dataset.project) readProject(target.dataset.project);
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

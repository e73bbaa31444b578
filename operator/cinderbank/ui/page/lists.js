// The columns and row buttons of each list in ui/lists.py.

import { historyChart, describeMarks, legend, historyStrip } from "./backup_history.js";
import { age, date, formatDue, el, joinParts, number, prose, size, advice } from "./parts.js";
import { guard } from "./permissions.js";

export const address = (route) => `#${new URLSearchParams(route)}`;
export const link = (route, ...contents) => el("a", { href: address(route), "data-key": address(route) }, contents);

/** A long reason breaks between its words. */
const badge = (severity, text) => el(`span.badge.${severity}`, text.split(/(?<=[a-z])(?=[A-Z])/).map((word, index) => [index > 0 && el("wbr"), word]));
const lines = (first, second) => [el("div", first), second && el("small", second)];
const ageAndDate = (unixTime) => lines(age(unixTime), unixTime && date(unixTime));
const stateBadge = (row) => badge(row.severity, row.state);
const volumeName = (row) => row.volume || row.volumeID;
/** Returns NAMESPACE/PVC if there is a PVC, because the name of its volume is generated. */
const subjectName = (row) => row.claim || volumeName(row);
/** Returns what `subjectName` leaves out. A backup of another site may name a PVC of another namespace. */
const subjectDetails = (row) => joinParts(
  row.claim && row.claim !== `${row.namespace}/${row.volume}` && row.volume,
  !row.claim.startsWith(`${row.namespace}/`) && row.namespace);
/** Returns NAMESPACE/NAME. What a ClusterBackupBank maintains has the same name everywhere, so its namespace stands out. */
const objectName = ({ namespace, name }, isOfCluster) => (isOfCluster ? [el("b", namespace), `/${name}`] : [`${namespace}/`, el("b", name)]);
const origin = (row) => row.origin && el("small.origin", row.origin, row.dataAt > 0 && `, with the data of ${date(row.dataAt)}`);
const noCephNote = (row) => row.noCeph && el("div", el("small", `Ceph transport not used: ${row.noCeph}`));
const missedChange = (row) => row.missedChange && el("div", lines(badge("warning", "Change missed"), row.missedChange));

/** A PVC without a known volume has no page. */
function volumeLink(row, key) {
  const name = el("b", subjectName(row));
  const href = address({ view: "volume", namespace: row.namespace, id: row.volumeID });
  return row.volumeID ? el("a", { href, "data-key": joinParts(row.namespace, row.volumeID, key) }, name) : name;
}

/** Shows the first warning about newer backups, and counts the rest. The restore plan shows them all in full. */
const newerWarning = ([first, ...more]) => first && el("small.newer", first, more.length > 0 && ` (and ${more.length} more)`);

/** Returns a button that opens a mutation or the file browser. `subject` must be stable, or a refresh could replace the button mid-click. */
function button(text, mutation, subject, description) {
  const data = JSON.stringify(subject);
  const detail = mutation === "files" ? subject.bank : subject.what;
  const action = detail ? `${mutation}/${detail}` : mutation;
  return el("button", text, guard(subject.namespace, action), { "aria-label": `${text} ${description}`, "data-deed": mutation, "data-subject": data, "data-key": mutation + data });
}

const buttons = (...all) => all.flat().some(Boolean) && el("div.buttons", all);

function backupButton(text, mutation, backup) {
  const { namespace, bank, site, backupID, name, volume, volumeID, claim, time, own, fault, isNewest } = backup;
  const subject = { namespace, bank, site, backupID, name, volume, volumeID, claim, time, own, fault, isNewest };
  return button(text, mutation, subject, `${volumeName(backup)} as of ${date(time)}`);
}

const objectButton = (text, { namespace, what, name }) => button(text, text.toLowerCase(), { namespace, what, name }, `${what} ${name}`);
const canRetry = (run) => run.what !== "check" && ["Failed", "Canceled"].includes(run.phase);

const protectWithBank = ({ namespace, name }) => button("Protect…", "protect", { namespace, bank: name }, `a volume with bank ${name}`);

function volumeButtons(row) {
  if (!row.volumeID) return null;
  const subject = { namespace: row.namespace, volume: row.volume, volumeID: row.volumeID };
  return buttons(
    row.own && !row.policy && button("Protect", "protect", subject, volumeName(row)),
    row.own && button("Back up", "backup", subject, volumeName(row)),
    row.newest && backupButton("Drill", "drill", row.newest),
    row.newest && backupButton("Restore", "restore", { ...row.newest, isNewest: true }));
}

function policyButtons({ namespace, name, suspended, isDefault }) {
  const change = (text, mutation) => button(text, mutation, { namespace, name }, `policy ${name}`);
  if (isDefault) return buttons(change("Run now", "run"));
  return buttons(
    change("Run now", "run"),
    suspended ? change("Resume", "resume") : change("Suspend", "suspend"),
    change("Edit", "edit"),
    objectButton("Delete", { namespace, name, what: "policy" }));
}

/** Returns a function that renders rows. `columns` has a function per heading. `foldRow` may return one line that replaces a row's cells. */
function table(columns, foldRow) {
  const cells = (row) => Object.entries(columns).map(([label, cell]) => el("td", { "data-label": label }, cell(row)));
  const fullWidthRow = (line) => line && el("tr.folded", el("td", { colspan: Object.keys(columns).length }, line));
  return (rows) => el("table",
    el("thead", el("tr", Object.keys(columns).map((label) => el("th", { scope: "col" }, label)))),
    el("tbody", rows.map((row) => fullWidthRow(foldRow?.(row)) || el("tr", cells(row)))));
}

function progress(run) {
  if (!run.running) return el("small", run.message);
  return [
    el("progress", { max: 100, value: run.percent ?? 0, "aria-label": `Progress of ${run.name}` }),
    lines(run.progress?.replaceAll("  ", " · "), run.message),
  ];
}

function restoredAs({ newPVC, newVolume, volume }) {
  const name = newPVC || newVolume;
  return name && name !== volume && [" as ", el("b", name)];
}

const runTable = table({
  Operation: (row) => [
    lines([`${row.what} `, el("b", subjectName(row)), restoredAs(row)], `${row.namespace}/${row.name}`),
    row.dataAt > 0 && el("small", `Data of ${date(row.dataAt)}`),
  ],
  Phase: (row) => badge({ Completed: "good", Failed: "bad" }[row.phase] ?? "neutral", row.phase),
  Progress: (row) => [progress(row), noCephNote(row), missedChange(row)],
  Time: (row) => lines(age(row.time), row.running ? "created" : "finished"),
  Action: (row) => row.phase !== "Deleting" && buttons(
    canRetry(row) && objectButton("Retry", row),
    objectButton(row.running && row.what !== "check" ? "Cancel" : "Delete", row)),
});

function problemButtons(object) {
  const { namespace, name, what, reason } = object;
  if (reason === "NotSeen") return null; // no button helps without the operator
  if (what === "policy") return buttons(button("Run now", "run", { namespace, name }, `policy ${name}`));
  if (what === "bank" && reason === "NoPolicy") return buttons(protectWithBank(object));
  return canRetry(object) && buttons(objectButton("Retry", object));
}

function problem(group) {
  const more = group.count - group.objects.length;
  return el("article",
    el("h3", badge("bad", group.reason), " ", prose(group.meaning)),
    el("ul", group.objects.map((each) => el("li",
      el("div",
        el("small", joinParts(`${each.what} ${each.namespace && `${each.namespace}/`}${each.name}`, each.volume, each.time && age(each.time))),
        each.message),
      problemButtons(each)))),
    more > 0 && el("p", link({ view: "problems", search: group.reason }, `and ${number(more)} more`)),
    advice(group));
}

const recreatedNote = (row) => row.recoveryCommand && el("small.newer", badge("warning", "May be empty"),
  " An earlier PVC of this name has backups. This brings them back: ", el("code", row.recoveryCommand));

function clusterBank({ name, site, state, severity, message, pvcs, notProtected, problems }) {
  const { lost = 0, unbound = 0 } = pvcs;
  const counts = [
    ...["protected", "pending", "unprotected", "skipped"].map((state) => state in pvcs && `${number(pvcs[state])} ${state}`),
    pvcs.suspended > 0 && `${number(pvcs.suspended)} of these suspended`,
    lost > 0 && `${number(lost)} lost`,
    unbound > 0 && `${number(unbound)} unbound`,
  ];
  const unlisted = pvcs.unprotected + pvcs.pending + pvcs.skipped + lost + unbound - notProtected.length;
  const names = (entries) => entries.map((it) => `${it.namespace}/${it.name}`).join(", ");
  const pvcsWith = (reason) => names(notProtected.filter((it) => it.reason === reason));
  const entry = (heading, text) => el("li", el("div", el("small", heading), text));
  return el("article",
    el("h3", name, " ", badge(severity, state), " ", pvcs.unprotected > 0 && badge("bad", "Unprotected PVCs"), " ", lost > 0 && badge("bad", "Lost PVCs")),
    el("p", lines(counts.some(Boolean) && `PVCs: ${joinParts(...counts)}`, joinParts(`site ${site}`, message))),
    el("ul",
      [...new Set(notProtected.map((it) => it.reason))].map((reason) => entry(`Not protected: ${reason}`, pvcsWith(reason))),
      unlisted > 0 && el("li", `and ${number(unlisted)} more`),
      problems.map((it) => entry(`Problem in namespace ${it.namespace}: ${it.reason}`, it.message))));
}

function retainedVolume({ namespace, pvc, volumeID, sizeBytes, isConfirmed, deleteCommands }) {
  return el("article",
    lines(el("b", `${namespace}/${pvc}`), joinParts(sizeBytes && size(sizeBytes), `volume ${volumeID}`)),
    deleteCommands.map((command) => el("p", el("code", command))),
    !isConfirmed && el("small", "You may not list PersistentVolumes, so it may be deleted already, or statically provisioned (docs/rollback.md)."));
}

const lock = (row) => row.lockedUntil && el("small", `${row.locked ? "Locked until" : "Lock expired"} ${date(row.lockedUntil)}`);
const access = (bank) => joinParts(bank.readOnly && "Read-only", bank.at && `point-in-time view of ${date(bank.at)}`, bank.lock && `Object Lock: ${bank.lock}`);

const volumeLocation = (row) => joinParts(subjectDetails(row), row.site, row.volumeID.slice(0, 8));
const backupSummary = (row) => joinParts(`${number(row.backups)} backup${row.backups === 1 ? "" : "s"}`, row.policy && `policy ${row.policy}`);

const DRILL_RESULTS = { Passed: "passed", Failed: "failed", NotTested: "could not run" };
const lastDrill = ({ lastDrill: drill }) => drill && el(drill.result === "Failed" ? "small.failed" : "small", `Drill ${DRILL_RESULTS[drill.result]} ${age(drill.time)}`);

const supersededBadge = (row) => row.superseded && badge("plain", "Superseded");

/** Returns one line for a superseded volume. */
const supersededLine = (row) => row.superseded && [
  supersededBadge(row), " ", volumeLink(row), " ",
  joinParts(!row.claim && row.namespace, row.site, row.volumeID.slice(0, 8), backupSummary(row), row.newest && `newest ${age(row.newest.time)}`),
];

/** Returns the header and history chart of a volume's detail view. */
export function volumeHeader(row) {
  return el("section", { id: "volume" },
    el("header",
      el("div", el("h2", subjectName(row), " ", stateBadge(row), " ", supersededBadge(row)),
        el("small", joinParts(row.claim && row.volume, `namespace ${row.namespace}`, row.volumeID, backupSummary(row))),
        row.cause && el("small", row.cause), lastDrill(row), origin(row), newerWarning(row.warnings), recreatedNote(row)),
      volumeButtons(row)),
    el("div.card", historyChart(row.nights)),
    legend("The bars show how much data each day's backups added to the bank."));
}

/** `early` replaces `show` until all objects are loaded, because partial data would give wrong states, such as "No backup". */
export const LISTS = {
  problems: { title: "Problems", empty: "No problem is reported.", show: (rows) => rows.map(problem), early: null },
  clusterBanks: { title: "Cluster banks", optional: true, empty: "No ClusterBackupBank is visible to you.", show: (rows) => rows.map(clusterBank) },
  running: { title: "Running", empty: "Nothing is running.", show: runTable },
  activity: { title: "Activity", empty: "There are no backups, restores or checks.", show: runTable },
  volumes: {
    title: "Volumes",
    empty: "There are no volumes.",
    show: table({
      Volume: (row) => [lines(volumeLink(row), volumeLocation(row)), origin(row), newerWarning(row.warnings), recreatedNote(row)],
      State: (row) => [lines(stateBadge(row), backupSummary(row)), lastDrill(row)],
      "Newest backup": (row) => row.newest && [ageAndDate(row.newest.time), row.warnings.length > 0 && badge("warning", "Not the newest")],
      History: (row) => historyStrip(row.nights),
      Action: volumeButtons,
    }, supersededLine),
    early: table({ Volume: (row) => lines(volumeLink(row), volumeLocation(row)), State: () => el("span.muted", "Not known yet") }),
    legend: () => legend("History has one column per day. Rows from the top: backup, consistent, checked, drill (restore test)."),
  },
  backups: {
    title: "Backups",
    empty: "There are no backups yet.",
    show: table({
      Volume: (row) => [lines(volumeLink(row, joinParts(row.bank, row.backupID)), joinParts(subjectDetails(row), row.backupID)), origin(row)],
      State: (row) => [lines(stateBadge(row), describeMarks(row.proofs)), missedChange(row)],
      Snapshot: (row) => [ageAndDate(row.time), el("div", lock(row))],
      Bank: (row) => lines(joinParts(row.bank, row.site),
        joinParts(row.sizeGiB && size(row.sizeGiB * 2 ** 30), row.readBytes !== null && `${size(row.readBytes)} read`,
          row.storedBytes !== null && `${size(row.storedBytes)} stored`)),
      Action: (row) => buttons(
        !row.fault && row.claim.startsWith(`${row.namespace}/`) && backupButton("Roll back", "rollback", row),
        !row.fault && backupButton("Files", "files", row),
        !row.fault && backupButton("Drill", "drill", row),
        backupButton("Restore", "restore", row),
        row.own && !row.past && objectButton("Delete", { ...row, what: row.name ? "backup" : "point", name: row.name || row.point })),
    }),
  },
  retained: {
    title: "Retained volumes",
    optional: true,
    empty: "No rollback has retained a volume.",
    show: (rows) => rows.map(retainedVolume),
    legend: () => el("p.muted.legend", "Rollbacks have replaced these volumes, which use quota. They may have data that is in no backup."
      + " An administrator can delete one for good with the command shown. Its rollback then cannot be undone."),
  },
  policies: {
    title: "Policies",
    empty: "There is no policy. To create one, choose Protect… beside a bank in the overview.",
    show: table({
      Policy: (row) => [
        lines(objectName(row, row.isDefault), joinParts(`bank ${row.bank}`, row.isDefault ? "default policy of the cluster" : row.manager && `managed by ${row.manager}`)),
        el("small", `Selects ${row.selects}`),
        row.warning && el("div", el("small", prose(row.warning))),
      ],
      State: (row) => lines(stateBadge(row), `${number(row.covered)} of ${number(row.selected)} volumes backed up`),
      "Next run": (row) => (row.nextRun ? lines(formatDue(row.nextRun), date(row.nextRun)) : lines("–")),
      Schedule: (row) => [lines(el("span", { title: row.schedule }, row.runs), row.timeZone), el("small", `Keeps ${row.keeps}`)],
      Action: policyButtons,
    }),
  },
  standbys: {
    title: "Standbys",
    optional: true,
    empty: "There is no standby. `cinderbank standby` creates one.",
    show: table({
      Standby: (row) => lines(objectName(row), `follows ${row.site}`),
      State: (row) => lines(stateBadge(row), row.severity !== "good" && row.message),
      Volumes: (row) => `${number(row.readyVolumes)} of ${number(row.volumes)} ready`,
      "Oldest data (lag)": (row) => ageAndDate(row.oldestSnapshotAt),
    }),
  },
  banks: {
    title: "Banks",
    empty: "There is no bank. `cinderbank init` creates one.",
    show: table({
      Bank: (row) => lines(objectName(row, row.clusterBank), joinParts(row.site, row.clusterBank && "belongs to the cluster")),
      State: (row) => lines(stateBadge(row), access(row)),
      Backups: (row) => [
        lines(number(row.backups), joinParts(row.stored && `added ${row.stored}`, row.syncedAt && `synced ${age(row.syncedAt)}`)),
        el("small", row.size ? `Bank size ${row.size}, ${age(row.sizeAt)}` : "Bank size not measured yet"),
      ],
      "Copied to": (row) => lines(row.copyTo ?? "–", row.uncopied && `${number(row.uncopied)} not copied yet`),
      Action: ({ namespace, name, readOnly }) => !readOnly && buttons(
        protectWithBank({ namespace, name }),
        button("Back up…", "backup", { namespace, bank: name }, `a volume into bank ${name}`)),
    }),
    legend: () => el("p.muted.legend", "The bank size is that of its current objects at the last garbage collection; old versions are not counted."
      + " “Added” is what the existing backups have added, without the data that they share with deleted ones."),
  },
};

// The dialog of a restore: the form, then the operator's plan, then the start.

import { age, call, date, el, find, joined, notice, prose, size, whatToDo } from "./parts.js";

const dialog = find("dialog");
const form = find("form");
const fields = form.elements;

let backup;
let restore; // the name of the planned restore
let step = 0; // counts what was shown, so that a late answer never appears beside other values

/** Shows the contents below the form, and the button with this id. */
function show(button, ...contents) {
  step += 1;
  find("#plan").replaceChildren(el("div", contents));
  find("#show-plan").hidden = button !== "show-plan";
  find("#start").hidden = button !== "start";
}

/** Returns the answer; nothing after an error, which is shown with `button`, or if the user has moved on. */
async function ask(action, request, waiting, button) {
  show(null, el("p.muted", waiting), el("progress", { "aria-label": waiting }));
  find("#plan").focus(); // not a button: an Enter too many must not start the restore
  const asked = step;
  try {
    const answer = await call(action, request);
    if (asked === step) return answer;
  } catch (error) {
    if (asked === step) show(button, notice("bad", error.message));
  }
}

export async function openRestore(row) {
  const { namespace, bank, site, backupID, name } = row;
  backup = { namespace, bank, site, backupID, name };
  form.reset();
  find("fieldset").hidden = true;
  find("fieldset").disabled = false;
  find("#restore-title").textContent = `Restore ${row.volume || row.volumeID}`;
  find("#restore-source").textContent = joined(`Backup of ${date(row.time)}`, `site ${site}`, `bank ${namespace}/${bank}`);
  dialog.showModal();
  const answer = await ask("prepare", backup, "Checking your rights …", null);
  if (!answer) return;
  if (!answer.allowed) {
    const text = `You may not create restores in namespace ${namespace}. Ask for the ClusterRole \`cinderbank-edit\` there.`;
    return show(null, notice("warning", prose(text)));
  }
  // Two volumes with one name would make backups by name ambiguous.
  fields.name.value = row.own && row.volume ? `${[...row.volume].slice(0, 240).join("")}-restored` : "";
  fields.credentials.value = answer.credentials;
  find("details").open = !answer.credentials || Boolean(row.fault);
  find("fieldset").hidden = false;
  show("show-plan");
  fields.name.focus();
  fields.name.select();
}

function planned(plan) {
  const lines = [
    ["New volume", joined(plan.target, size(plan.sizeBytes))],
    ["Type and zone", joined(plan.type, plan.zone)],
    ["Claim", plan.claim],
    ["Credentials", fields.credentials.value],
    ["Data as of", joined(date(plan.snapshotAt), age(plan.snapshotAt))],
    ["To transfer", size(plan.transferBytes)],
  ];
  return [
    el("dl", lines.map(([label, text]) => text && [el("dt", label), el("dd", text)])),
    el("p.muted", "The restore creates a new volume. It changes no existing one."),
  ];
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const request = { ...Object.fromEntries(new FormData(form)), salvage: fields.salvage.checked, backup };
  const answer = await ask("plan", request, "The operator checks the backup and the cloud …", "show-plan");
  if (answer?.problem) {
    const { reason, message } = answer.problem;
    show("show-plan", notice("bad", el("p", el("b", `${reason}: `), message), whatToDo(answer.problem)));
  } else if (answer) {
    restore = answer.restore;
    show("start", planned(answer.plan), answer.warnings.map((text) => notice("warning", text)));
  }
  find("footer").scrollIntoView({ block: "nearest" });
});

find("#start").addEventListener("click", async () => {
  find("fieldset").disabled = true;
  const answer = await ask("start", { restore }, "Starting …", "start");
  find("fieldset").disabled = false;
  if (!answer) return;
  dialog.close();
  location.hash = new URLSearchParams({ view: "activity", search: answer.restore });
});

form.addEventListener("input", () => show("show-plan"));
form.addEventListener("invalid", () => (find("details").open = true), true);
find("#close").addEventListener("click", () => dialog.close());

// The deeds of ui/mutations.py, for dialog.js: what each is called, and its form.

import { checkbox, credentials, field, more } from "./dialog.js";
import { call, el } from "./parts.js";
import { ofBackup, restore } from "./restore.js";

/** `form` gets the suggested values. Without one, the plan comes at once. */
function asking(request, looks, form = () => ({ skipsForm: true })) {
  return {
    ...looks,
    async prepare() {
      const { refusal, values } = await call("offer", request);
      return refusal ? { refusal } : form(values);
    },
    async plan(values) {
      const answer = await call("propose", { ...request, ...values });
      return { ...answer, start: () => call("confirm", { plan: answer.plan }) };
    },
  };
}

const REQUIRED = { required: "" };
const COUNT = { inputmode: "numeric", pattern: "[0-9]*", placeholder: "none" };

/** Of a row of the volumes. That of a bank has no volume, so the user names one. */
function ofVolume(deed, { namespace, volume, volumeID, bank }, looks, form) {
  const title = `${looks.verb} ${volume || volumeID || "a volume"}`;
  const name = () => !volumeID && field("Name or ID of the Cinder volume", "volume", "", REQUIRED);
  const place = (values) => more(!values.bank || !values.credentials, [field("Bank", "bank", values.bank, REQUIRED), credentials(values.credentials)]);
  return asking({ deed, namespace, volume: volumeID, bank }, { title, subject: `Namespace ${namespace}`, ...looks }, (values) => {
    const { fields = [], skipsForm } = form(values);
    return { fields: [name(), ...fields, place(values)], skipsForm };
  });
}

function ofObject(deed, verb, isGrave) {
  return ({ namespace, what, name }) => {
    const noun = what === "point" ? "backup" : what;
    return asking({ deed, namespace, what, name }, { title: `${verb} this ${noun}?`, subject: `Namespace ${namespace}`, button: `${verb} ${noun}`, isGrave });
  };
}

function ofPolicy(deed, { namespace, name }, verb, looks, form) {
  return asking({ deed, namespace, name }, { title: `${verb} policy ${name}`, subject: `Namespace ${namespace}`, button: `${verb} policy`, ...looks }, form);
}

function edit(row) {
  let offered;
  const input = (label, name, attributes) =>
    name in offered.form && field(label, name, offered.form[name], { maxlength: 1000, placeholder: "none", ...attributes });
  const deed = ofPolicy("edit", row, "Edit", { button: "Save policy", isGrave: true }, (values) => {
    offered = values;
    return {
      fields: [
        el("div.fields", input("Schedule (cron)", "schedule", REQUIRED), input("Time zone", "timeZone", { placeholder: "Etc/UTC" })),
        el("div.fields.counts", ["Last", "Hourly", "Daily", "Weekly", "Monthly", "Yearly"].map((it) => input(`Keep ${it.toLowerCase()}`, `keep${it}`, COUNT))),
        more(false, [
          input("Keep all within, such as 3d", "keepWithin"),
          input("RPO (maximum backup age), such as 26h", "rpo"),
          input("PVC labels, such as app=db", "labels"),
          input("Volume names, such as db-*, logs", "volumeNames"),
          input("Volume IDs", "volumeIDs"),
        ]),
      ],
    };
  });
  // The dialog leaves out empty fields. Here they remove a setting.
  const form = (values) => Object.fromEntries(Object.keys(offered.form).map((name) => [name, values[name] ?? ""]));
  return { ...deed, plan: (values) => deed.plan({ version: offered.version, form: form(values) }) };
}

export const MUTATIONS = {
  restore,
  edit,
  run: (row) => ofPolicy("run", row, "Run"),
  suspend: (row) => ofPolicy("suspend", row, "Suspend", { isGrave: true }),
  resume: (row) => ofPolicy("resume", row, "Resume"),
  retry: (row) => ofObject("retry", "Retry", row.what === "restore")(row), // it may swap the volumes of live claims
  cancel: ofObject("cancel", "Cancel", true),
  delete: ofObject("delete", "Delete", true),

  backup: (row) => ofVolume("backup", row, { verb: "Back up", button: "Start backup" },
    (values) => ({ skipsForm: row.volumeID && values.bank && values.credentials })),

  protect: (row) => ofVolume("protect", row, { verb: "Protect", button: "Create policy" }, (values) => ({
    fields: [
      field("Policy name", "name", values.name, { maxlength: 63, placeholder: "based on the volume name" }),
      el("div.fields",
        field("Schedule (cron)", "schedule", values.schedule, REQUIRED),
        field("Time zone", "timeZone", Intl.DateTimeFormat().resolvedOptions().timeZone, REQUIRED)),
      el("div.fields.counts",
        field("Keep daily", "keepDaily", values.keepDaily, COUNT),
        field("Keep weekly", "keepWeekly", values.keepWeekly, COUNT),
        field("Keep monthly", "keepMonthly", values.keepMonthly, COUNT)),
      checkbox("Create the first backup now", "atOnce", true),
    ],
  })),

  rollback(row) {
    const { namespace, bank, site, backupID } = row;
    const looks = {
      title: `Roll back PVC ${row.claim}`,
      subject: ofBackup(row),
      button: "Roll back and restart",
      waiting: "The operator is checking the backups, the PVCs and the cloud …",
      isGrave: true,
    };
    return asking({ deed: "rollback", namespace, bank, site, backupID }, looks, (values) => ({
      fields: [
        field("Other PVCs to roll back to the same backup run", "others", values.others, { maxlength: 2000, placeholder: "none" }),
        more(!values.credentials, credentials(values.credentials)),
      ],
    }));
  },
};

// The titles and forms of the mutations in ui/mutations.py, for dialog.js.

import { checkbox, credentialsField, field, hiddenField, moreOptions, usesClusterBank } from "./dialog.js";
import { call, el } from "./parts.js";
import { describeBackup, restore } from "./restore.js";

/** Returns a mutation that the server plans. `form` receives the suggested values. Without `form`, the plan is shown at once. */
function serverMutation(request, appearance, form = () => ({ skipsForm: true })) {
  return {
    ...appearance,
    async prepare() {
      const { refusal, values } = await call("offer", request);
      return refusal ? { refusal } : form(values);
    },
    async plan(values) {
      const response = await call("propose", { ...request, ...values });
      return { ...response, start: () => call("confirm", { plan: response.plan }) };
    },
  };
}

const REQUIRED = { required: "" };
const COUNT = { inputmode: "numeric", pattern: "[0-9]*", placeholder: "none" };

/** Returns a mutation for the volume of a row. A bank's row has no volume, so the form asks for one. */
function volumeMutation(kind, { namespace, volume, volumeID, bank }, appearance, form) {
  const title = `${appearance.verb} ${volume || volumeID || "a volume"}`;
  const name = () => !volumeID && field("Name or ID of the Cinder volume", "volume", "", REQUIRED);
  const bankOptions = (values) => moreOptions(!values.bank || !values.credentials, [field("Bank", "bank", values.bank, REQUIRED), credentialsField(values.credentials)]);
  return serverMutation({ deed: kind, namespace, volume: volumeID, bank }, { title, subject: `Namespace ${namespace}`, ...appearance }, (values) => {
    const { fields = [], skipsForm, pvcField, pvcTitle } = form(values);
    if (usesClusterBank(values)) {
      return { title: pvcTitle, fields: [pvcField, ...fields, hiddenField("bank", values.bank), hiddenField("credentials", values.credentials)], skipsForm };
    }
    return { fields: [name(), ...fields, bankOptions(values)], skipsForm };
  });
}

function objectMutation(kind, verb, isDangerous) {
  return ({ namespace, what, name }) => {
    const noun = what === "point" ? "backup" : what;
    return serverMutation({ deed: kind, namespace, what, name }, { title: `${verb} this ${noun}?`, subject: `Namespace ${namespace}`, button: `${verb} ${noun}`, isDangerous });
  };
}

function policyMutation(kind, { namespace, name }, verb, appearance, form) {
  return serverMutation({ deed: kind, namespace, name }, { title: `${verb} policy ${name}`, subject: `Namespace ${namespace}`, button: `${verb} policy`, ...appearance }, form);
}

function edit(row) {
  let current;
  const input = (label, name, attributes) =>
    name in current.form && field(label, name, current.form[name], { maxlength: 1000, placeholder: "none", ...attributes });
  const mutation = policyMutation("edit", row, "Edit", { button: "Save policy", isDangerous: true }, (values) => {
    current = values;
    return {
      fields: [
        el("div.fields", input("Schedule (cron)", "schedule", REQUIRED), input("Time zone", "timeZone", { placeholder: "Etc/UTC" })),
        el("div.fields.counts", ["Last", "Hourly", "Daily", "Weekly", "Monthly", "Yearly"].map((it) => input(`Keep ${it.toLowerCase()}`, `keep${it}`, COUNT))),
        moreOptions(false, [
          input("Keep all within, such as 3d", "keepWithin"),
          input("RPO (maximum backup age), such as 26h", "rpo"),
          input("PVC labels, such as app=db", "labels"),
          input("Volume names, such as db-*, logs", "volumeNames"),
          input("Volume IDs", "volumeIDs"),
        ]),
      ],
    };
  });
  // The dialog omits empty fields. Add them back, because an empty value removes a setting.
  const form = (values) => Object.fromEntries(Object.keys(current.form).map((name) => [name, values[name] ?? ""]));
  return { ...mutation, plan: (values) => mutation.plan({ version: current.version, form: form(values) }) };
}

export const MUTATIONS = {
  restore,
  edit,
  run: (row) => policyMutation("run", row, "Run"),
  suspend: (row) => policyMutation("suspend", row, "Suspend", { isDangerous: true }),
  resume: (row) => policyMutation("resume", row, "Resume"),
  retry: (row) => objectMutation("retry", "Retry", row.what === "restore")(row), // a restore may replace the volumes of PVCs in use
  cancel: objectMutation("cancel", "Cancel", true),
  delete: objectMutation("delete", "Delete", true),

  backup: (row) => volumeMutation("backup", row, { verb: "Back up", button: "Start backup" }, (values) => ({
    skipsForm: row.volumeID && values.bank && values.credentials,
    pvcField: !row.volumeID && field("Name of the PVC", "volume", "", REQUIRED),
  })),

  protect: (row) => volumeMutation("protect", row, { verb: "Protect", button: "Create policy" }, (values) => ({
    pvcTitle: "Protect PVCs",
    pvcField: field("PVC labels, such as app=db", "labels", "", { placeholder: "all PVCs without another policy of yours" }),
    fields: [
      field("Policy name", "name", values.name, { maxlength: 63, placeholder: usesClusterBank(values) && !row.volumeID ? "nightly" : "based on the volume name" }),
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

  drill(row) {
    const { namespace, bank, site, backupID } = row;
    const appearance = { title: `Test the restore of ${row.claim || row.volume || row.volumeID}`, subject: describeBackup(row), button: "Start drill" };
    return serverMutation({ deed: "drill", namespace, bank, site, backupID }, appearance, ({ needsCredentials }) => (
      needsCredentials ? { fields: [credentialsField("")] } : { skipsForm: true }));
  },

  rollback(row) {
    const { namespace, bank, site, backupID } = row;
    const appearance = {
      title: `Roll back PVC ${row.claim}`,
      subject: describeBackup(row),
      button: "Roll back and restart",
      waiting: "The operator is checking the backups, the PVCs and the cloud …",
      isDangerous: true,
    };
    return serverMutation({ deed: "rollback", namespace, bank, site, backupID }, appearance, (values) => ({
      fields: [
        field("Other PVCs to roll back to the same backup run", "others", values.others, { maxlength: 2000, placeholder: "none" }),
        usesClusterBank(values) ? hiddenField("credentials", values.credentials) : moreOptions(!values.credentials, credentialsField(values.credentials)),
      ],
    }));
  },
};

// The restore mutation, for dialog.js.

import { checkbox, credentialsField, field, hiddenField, moreOptions, usesClusterBank } from "./dialog.js";
import { call, date, joinParts, size } from "./parts.js";

const AS_IN_BACKUP = { placeholder: "as in the backup" };

export const describeBackup = (row) => joinParts(`Backup of ${date(row.time)}`, `site ${row.site}`, `bank ${row.namespace}/${row.bank}`);

export function restore(row) {
  const { namespace, bank, site, backupID, name } = row;
  const backup = { namespace, bank, site, backupID, name };
  return {
    title: `Restore ${row.volume || row.volumeID}`,
    subject: row.isNewest ? joinParts("Newest backup", `site ${site}`, `bank ${namespace}/${bank}`) : describeBackup(row),
    button: "Start restore",
    waiting: "The operator is checking the backup and the cloud …",

    async prepare() {
      const response = await call("prepare", backup);
      if (response.refusal) return response;
      const zone = field("Availability zone", "zone", "", AS_IN_BACKUP);
      const options = [
        field("Volume type", "volumeType", "", AS_IN_BACKUP),
        zone,
        field("PersistentVolumeClaim", "claim", "", { placeholder: "none" }),
        credentialsField(response.credentials),
      ];
      const salvage = checkbox("Salvage: restore zeros in place of missing or damaged data", "salvage");
      const keepStandby = checkbox("Practice restore: do not take a standby volume", "keepStandby");
      const isOpen = !response.credentials || row.fault;
      if (usesClusterBank(response)) {
        const pvc = field("Name of the new PVC", "claim", response.claim, { required: "" });
        return { fields: [pvc, hiddenField("credentials", response.credentials), moreOptions(isOpen, zone, [salvage, keepStandby])] };
      }
      return { fields: [field("Name of the new volume", "name", response.name, AS_IN_BACKUP), moreOptions(isOpen, options, [salvage, keepStandby])] };
    },

    async plan(values) {
      const { problem, restore, plan, warnings } = await call("plan", { ...values, backup, newestOf: row.isNewest ? row.volumeID : "" });
      if (problem) return { problem };
      return {
        lines: {
          "New volume": joinParts(plan.target, size(plan.sizeBytes)),
          "Type and zone": joinParts(plan.type, plan.zone),
          PVC: plan.claim,
          Cloud: plan.cloud,
          Credentials: values.credentials,
          "Data as of": plan.snapshotAt,
          "To transfer": size(plan.transferBytes),
        },
        effect: plan.standby
          ? `The restore takes the volume of standby ${plan.standby}, which then no longer updates it. To avoid that, choose a practice restore.`
          : "The restore creates a new volume and does not change existing volumes. The first backup of the new volume may be a full backup.",
        warnings,
        async start() {
          await call("start", { restore });
          return { done: `Created restore/${restore}.`, view: "activity", search: restore };
        },
      };
    },
  };
}

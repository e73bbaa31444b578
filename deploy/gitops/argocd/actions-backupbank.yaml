# Argo CD action for a BackupBank. It creates a BankCheck, which checks that all data of the backups exists. Argo CD
# shows the BankCheck below the BackupBank, and it is deleted with the BackupBank.
discovery.lua: |
  return {
    check = {
      -- The BankCheck's name is the bank's and 15 characters more; 63 is the most that there may be.
      disabled = #obj.metadata.name > 48 or obj.metadata.deletionTimestamp ~= nil,
      displayName = "Check for missing data",
      iconClass = "fa fa-fw fa-stethoscope",
    },
  }
definitions:
- name: check
  action.lua: |
    local os = require("os")
    local check = {
      apiVersion = obj.apiVersion,
      kind = "BankCheck",
      metadata = {
        name = obj.metadata.name .. "-" .. os.date("!%Y%m%d%H%M%S"),
        namespace = obj.metadata.namespace,
        ownerReferences = {
          {
            apiVersion = obj.apiVersion,
            kind = obj.kind,
            name = obj.metadata.name,
            uid = obj.metadata.uid,
          },
        },
      },
      spec = {bankRef = {name = obj.metadata.name}, level = "Existence"},
    }
    return {{operation = "create", resource = check}}

# Argo CD actions for a VolumeBackupPolicy: start a run, and suspend or resume the schedule. If Git sets spec.trigger or
# spec.suspend, the next sync reverts the field to that value.
discovery.lua: |
  local leaves = obj.metadata.deletionTimestamp ~= nil
  local suspended = obj.spec.suspend == true
  return {
    trigger = {
      disabled = leaves,
      displayName = "Back up now",
      iconClass = "fa fa-fw fa-play",
    },
    suspend = {
      disabled = leaves or suspended,
      displayName = "Suspend the schedule",
      iconClass = "fa fa-fw fa-pause",
    },
    resume = {
      disabled = leaves or not suspended,
      displayName = "Resume the schedule",
      iconClass = "fa fa-fw fa-redo",
    },
  }
definitions:
- name: trigger
  action.lua: |
    local os = require("os")
    obj.spec.trigger = os.date("!%Y-%m-%dT%H:%M:%SZ")
    return obj
- name: suspend
  action.lua: |
    obj.spec.suspend = true
    return obj
- name: resume
  action.lua: |
    obj.spec.suspend = false
    return obj

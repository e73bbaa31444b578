# Argo CD action for a VolumeRestore: cancel it while it is running.
discovery.lua: |
  local status = obj.status or {}
  local ended = status.phase == "Completed" or status.phase == "Failed" or status.phase == "Canceled"
  local leaves = obj.metadata.deletionTimestamp ~= nil
  return {
    cancel = {
      disabled = ended or leaves or obj.spec.cancel == true,
      displayName = "Cancel",
      iconClass = "fa fa-fw fa-stop",
    },
  }
definitions:
- name: cancel
  action.lua: |
    obj.spec.cancel = true
    return obj

# Argo CD actions for a VolumeBackup: cancel it while it is running, and set or release a hold at any time.
discovery.lua: |
  local status = obj.status or {}
  local ended = status.phase == "Completed" or status.phase == "Failed" or status.phase == "Canceled"
  local leaves = obj.metadata.deletionTimestamp ~= nil
  local held = obj.spec.hold == true
  return {
    cancel = {
      disabled = ended or leaves or obj.spec.cancel == true,
      displayName = "Cancel",
      iconClass = "fa fa-fw fa-stop",
    },
    hold = {
      disabled = held,
      displayName = "Hold: never delete its data",
      iconClass = "fa fa-fw fa-lock",
    },
    release = {
      disabled = not held,
      displayName = "Release from hold",
      iconClass = "fa fa-fw fa-unlock",
    },
  }
definitions:
- name: cancel
  action.lua: |
    obj.spec.cancel = true
    return obj
- name: hold
  action.lua: |
    obj.spec.hold = true
    return obj
- name: release
  action.lua: |
    obj.spec.hold = false
    return obj

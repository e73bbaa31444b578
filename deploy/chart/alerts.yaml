# Prometheus alerting rules for cinderbank. docs/alerts.md says what to do about each alert. Use this file directly as a
# rule file, or let the chart create a PrometheusRule from it (monitoring.enabled).
#
# Only the leader exports metrics about objects. `last_over_time` and `without (instance, pod)` preserve the identity of
# an alert when the operator restarts or another replica takes over.
#
# In a cluster with a ClusterBackupBank, a team's own banks and policies (`team_owned`) cause only warnings.
groups:
- name: cinderbank
  rules:
  - alert: CinderbankNoOperator
    expr: absent(cinderbank_leader == 1)
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: No cinderbank operator is active, so nothing is being backed up.
      runbook: docs/alerts.md#cinderbanknooperator

  - alert: CinderbankClusterUnprotected
    expr: |
      min without (instance, pod, state) (last_over_time(cinderbank_cluster_bank_pvcs{state="unprotected"}[10m])) > 0
        or min without (instance, pod) (last_over_time(cinderbank_cluster_bank_lost_pvcs[10m])) > 0
        or max without (instance, pod) (last_over_time(cinderbank_cluster_bank_ready[10m])) == 0
    for: 30m
    labels: {severity: critical}
    annotations:
      summary: ClusterBackupBank {{ $labels.name }} reports unprotected or Lost PVCs, or is not Ready.
      runbook: docs/alerts.md#cinderbankclusterunprotected

  - alert: CinderbankSuspendedInUse
    expr: |
      max without (name) (
        min without (instance, pod) (last_over_time(cinderbank_policy_suspended_in_use[10m])) == 1
          unless max without (instance, pod) (last_over_time(cinderbank_policy_team_owned[10m])) == 1
      )
    for: 5m  # leaves time to detach the volumes of an application that has just been stopped
    labels: {severity: critical}
    annotations:
      summary: Namespace {{ $labels.namespace }} has attached volumes, but its scheduled backups are suspended.
      runbook: docs/alerts.md#cinderbanksuspendedinuse

  - alert: CinderbankMoveUnfinished
    expr: min without (instance, pod) (last_over_time(cinderbank_bank_move_unfinished[10m])) == 1
    for: 1h  # a move that is still running has the mark too
    labels: {severity: warning}
    annotations:
      summary: The move of namespace {{ $labels.namespace }} between two sites has not finished.
      runbook: docs/alerts.md#cinderbankmoveunfinished

  - alert: CinderbankBankNotReady
    expr: |
      max without (instance, pod) (last_over_time(cinderbank_bank_ready[10m])) == 0
        unless max without (instance, pod) (last_over_time(cinderbank_bank_team_owned[10m])) == 1
    for: 30m
    labels: {severity: critical}
    annotations:
      summary: BackupBank {{ $labels.namespace }}/{{ $labels.name }} cannot be used.
      runbook: docs/alerts.md#cinderbankbanknotready

  - alert: CinderbankBankNotIntact
    expr: |
      max without (instance, pod) (last_over_time(cinderbank_bank_intact[10m])) == 0
        unless max without (instance, pod) (last_over_time(cinderbank_bank_team_owned[10m])) == 1
    for: 10m
    labels: {severity: critical}
    annotations:
      summary: The last check of BackupBank {{ $labels.namespace }}/{{ $labels.name }} did not find it intact.
      runbook: docs/alerts.md#cinderbankbanknotintact

  - alert: CinderbankTeamBankFailing
    expr: |
      (
        max without (instance, pod) (last_over_time(cinderbank_bank_ready[10m])) == 0
          or max without (instance, pod) (last_over_time(cinderbank_bank_intact[10m])) == 0
      )
        and max without (instance, pod) (last_over_time(cinderbank_bank_team_owned[10m])) == 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: A team's own BackupBank {{ $labels.namespace }}/{{ $labels.name }} cannot be used, or is not intact.
      runbook: docs/alerts.md#cinderbankteambankfailing

  - alert: CinderbankCopiesLate
    expr: min without (instance, pod) (last_over_time(cinderbank_bank_copy_lag_seconds[10m])) > 86400
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: Copies of BackupBank {{ $labels.namespace }}/{{ $labels.name }} have been missing or failing for a day.
      runbook: docs/alerts.md#cinderbankcopieslate

  - alert: CinderbankRPONotMet
    expr: |
      (
        time() - max without (instance, pod) (last_over_time(cinderbank_policy_oldest_recovery_point_timestamp_seconds[10m]))
            > max without (instance, pod) (last_over_time(cinderbank_policy_rpo_seconds[10m]))
          or max without (instance, pod) (last_over_time(cinderbank_policy_rpo_met[10m])) == 0
      )
        unless max without (instance, pod) (last_over_time(cinderbank_policy_team_owned[10m])) == 1
    for: 30m
    labels: {severity: critical}
    annotations:
      summary: VolumeBackupPolicy {{ $labels.namespace }}/{{ $labels.name }} has a volume without a backup within spec.rpo.
      runbook: docs/alerts.md#cinderbankrponotmet

  - alert: CinderbankTeamRPONotMet
    expr: |
      (
        time() - max without (instance, pod) (last_over_time(cinderbank_policy_oldest_recovery_point_timestamp_seconds[10m]))
            > max without (instance, pod) (last_over_time(cinderbank_policy_rpo_seconds[10m]))
          or max without (instance, pod) (last_over_time(cinderbank_policy_rpo_met[10m])) == 0
      )
        and max without (instance, pod) (last_over_time(cinderbank_policy_team_owned[10m])) == 1
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: A team's own VolumeBackupPolicy {{ $labels.namespace }}/{{ $labels.name }} has a volume without a backup within spec.rpo.
      runbook: docs/alerts.md#cinderbankteamrponotmet

  - alert: CinderbankNoGoodBackup  # only for policies without spec.rpo
    # A policy that is Ready without any volume has nothing to back up (NoRemainingPVCs).
    expr: |
      max without (instance, pod) (last_over_time(cinderbank_policy_volumes_selected[10m]))
        unless max without (instance, pod) (last_over_time(cinderbank_policy_namespace_suspended[10m])) == 1
        unless max without (instance, pod) (last_over_time(cinderbank_policy_rpo_met[10m]))
        unless max without (instance, pod) (last_over_time(cinderbank_policy_rpo_seconds[10m]))
        unless max without (instance, pod) (last_over_time(cinderbank_policy_last_success_timestamp_seconds[10m]))
          > time() - 7 * 86400
        unless (
          max without (instance, pod) (last_over_time(cinderbank_policy_volumes_selected[10m])) == 0
          and max without (instance, pod) (last_over_time(cinderbank_policy_ready[10m])) == 1
        )
    for: 2d
    labels: {severity: warning}
    annotations:
      summary: VolumeBackupPolicy {{ $labels.namespace }}/{{ $labels.name }} has had no good backup for a week.
      runbook: docs/alerts.md#cinderbanknogoodbackup

  - alert: CinderbankPolicyFailing
    expr: |
      max without (instance, pod) (last_over_time(cinderbank_policy_ready[10m])) == 0
        or min without (instance, pod) (last_over_time(cinderbank_policy_backups_failing[10m])) == 1
    for: 4h  # leaves time for the retries of a failed backup
    labels: {severity: warning}
    annotations:
      summary: VolumeBackupPolicy {{ $labels.namespace }}/{{ $labels.name }} is not Ready, or its backups or hooks are failing.
      runbook: docs/alerts.md#cinderbankpolicyfailing

  - alert: CinderbankDrillFailed
    expr: max without (instance, pod) (last_over_time(cinderbank_policy_drilled[10m])) == 0
    for: 6h
    labels: {severity: warning}
    annotations:
      summary: A restore drill of VolumeBackupPolicy {{ $labels.namespace }}/{{ $labels.name }} did not succeed.
      runbook: docs/alerts.md#cinderbankdrillfailed

  - alert: CinderbankStandbyLagging
    expr: |
      min without (instance, pod) (last_over_time(cinderbank_standby_lag_seconds[10m]))
        > max without (instance, pod) (last_over_time(cinderbank_standby_max_lag_seconds[10m]))
    for: 15m
    labels: {severity: warning}
    annotations:
      summary: The data of VolumeStandby {{ $labels.namespace }}/{{ $labels.name }} is older than its maximum lag.
      runbook: docs/alerts.md#cinderbankstandbylagging

  - alert: CinderbankStandbyNotReady
    # During its first fill a standby has no lag. It then counts only if it existed a day ago and was not Ready since.
    expr: |
      max without (instance, pod) (last_over_time(cinderbank_standby_ready[10m])) == 0
        and (
          max without (instance, pod) (last_over_time(cinderbank_standby_lag_seconds[10m]))
          or (
            max without (instance, pod) (last_over_time(cinderbank_standby_ready[1h] offset 86400s))
            and max without (instance, pod) (max_over_time(cinderbank_standby_ready[24h])) == 0
          )
        )
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: VolumeStandby {{ $labels.namespace }}/{{ $labels.name }} is not ready for a failover.
      runbook: docs/alerts.md#cinderbankstandbynotready

  - alert: CinderbankChangeMissed
    expr: sum without (instance, pod) (increase(cinderbank_missed_changes_total[3h])) > 0
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: Ceph reported changed data as unchanged, so earlier backups of a volume may contain outdated data.
      runbook: docs/alerts.md#cinderbankchangemissed

  - alert: CinderbankLeftInCloud
    # Not the last value: an operator that has just started has not counted yet, and says 0.
    expr: max without (instance, pod) (max_over_time(cinderbank_left_in_cloud_objects[15m])) > 0
    for: 1d
    labels: {severity: warning}
    annotations:
      summary: Resources of {{ $value }} deleted objects may be left in a cloud.
      runbook: docs/alerts.md#cinderbankleftincloud

  - alert: CinderbankStatusRefused
    expr: sum without (instance, pod) (increase(cinderbank_status_writes_total{outcome="refused"}[30m])) > 0
    for: 30m
    labels: {severity: warning}
    annotations:
      summary: The API server rejects status updates of an object, which blocks its reconciliation.
      runbook: docs/alerts.md#cinderbankstatusrefused

  - alert: CinderbankInternalError
    expr: sum without (instance, pod) (increase(cinderbank_errors_total{reason="InternalError"}[1h])) > 0
    for: 1h
    labels: {severity: warning}
    annotations:
      summary: Reconciliation of an object fails repeatedly because of a bug in cinderbank.
      runbook: docs/alerts.md#cinderbankinternalerror

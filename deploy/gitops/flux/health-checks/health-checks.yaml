# Health checks for Flux. They follow kstatus, and also report `failed` for a completed object that found damage, and
# for a policy whose backups are too old. YAML aliases (*) repeat the expressions for each kind.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: any
spec:
  healthCheckExprs:
  - apiVersion: cinderbank.io/v1alpha1
    kind: VolumeBackup
    inProgress: &inProgress >-
      has(status.conditions)
      && status.conditions.exists(c, c.type == 'Reconciling' && c.status == 'True')
    failed: &failed >-
      has(status.conditions)
      && status.conditions.exists(c, (c.type == 'Stalled' && c.status == 'True')
      || (c.type in ['Intact', 'RPOMet', 'Drilled'] && c.status == 'False'))
    current: &current >-
      has(status.conditions)
      && status.conditions.exists(c, c.type == 'Ready' && c.status == 'True')
  - apiVersion: cinderbank.io/v1alpha1
    kind: VolumeRestore
    inProgress: *inProgress
    failed: *failed
    current: *current
  - apiVersion: cinderbank.io/v1alpha1
    kind: VolumeBackupPolicy
    inProgress: *inProgress
    failed: *failed
    current: *current
  - apiVersion: cinderbank.io/v1alpha1
    kind: BackupBank
    inProgress: *inProgress
    failed: *failed
    current: *current
  - apiVersion: cinderbank.io/v1alpha1
    kind: BankCheck
    inProgress: *inProgress
    failed: *failed
    current: *current
  - apiVersion: cinderbank.io/v1alpha1
    kind: RecoveryPoint
    inProgress: *inProgress
    failed: *failed
    current: *current
  - apiVersion: cinderbank.io/v1alpha1
    kind: VolumeStandby
    inProgress: *inProgress
    failed: *failed
    current: *current
  - apiVersion: cinderbank.io/v1alpha1
    kind: ClusterBackupBank  # Protected is ignored, so that one team's PVC does not block dependent Kustomizations
    inProgress: *inProgress
    failed: *failed
    current: *current

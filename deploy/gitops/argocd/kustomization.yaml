# Health checks and actions for Argo CD, as entries of its ConfigMap argocd-cm. See docs/gitops.md.
#   kubectl apply --server-side --field-manager=cinderbank-gitops -k deploy/gitops/argocd
# Always use --server-side, which preserves the other entries of argocd-cm. If you manage argocd-cm in Git, add these
# files to its configMapGenerator instead.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: argocd
configMapGenerator:
- name: argocd-cm
  files:
  - resource.customizations.health.cinderbank.io_VolumeBackup=health.lua
  - resource.customizations.health.cinderbank.io_VolumeRestore=health.lua
  - resource.customizations.health.cinderbank.io_VolumeBackupPolicy=health.lua
  - resource.customizations.health.cinderbank.io_BackupBank=health.lua
  - resource.customizations.health.cinderbank.io_BankCheck=health.lua
  - resource.customizations.health.cinderbank.io_RecoveryPoint=health.lua
  - resource.customizations.health.cinderbank.io_VolumeStandby=health.lua
  - resource.customizations.health.cinderbank.io_ClusterBackupBank=health.lua
  - resource.customizations.actions.cinderbank.io_VolumeBackup=actions-volumebackup.yaml
  - resource.customizations.actions.cinderbank.io_VolumeRestore=actions-volumerestore.yaml
  - resource.customizations.actions.cinderbank.io_VolumeBackupPolicy=actions-volumebackuppolicy.yaml
  - resource.customizations.actions.cinderbank.io_BackupBank=actions-backupbank.yaml
generatorOptions:
  disableNameSuffixHash: true
  labels:  # without them Argo CD does not read the ConfigMap
    app.kubernetes.io/name: argocd-cm
    app.kubernetes.io/part-of: argocd

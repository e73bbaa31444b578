# The CustomResourceDefinitions alone: kubectl apply -k crds/
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- backupbanks.cinderbank.io.yaml
- bankchecks.cinderbank.io.yaml
- clusterbackupbanks.cinderbank.io.yaml
- recoverypoints.cinderbank.io.yaml
- volumebackuppolicies.cinderbank.io.yaml
- volumebackups.cinderbank.io.yaml
- volumerestores.cinderbank.io.yaml
- volumestandbys.cinderbank.io.yaml

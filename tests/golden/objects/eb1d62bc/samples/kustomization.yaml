# All samples of one site: kubectl apply -k deploy/samples. Read and fill in each file first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- openstack-secret.yaml
- bank-secret.yaml
- bank.yaml
- backup.yaml
- policy.yaml
- restore.yaml
- check.yaml
- claim-backup.yaml
- claim-restore.yaml
- claim-filled.yaml
- standby.yaml

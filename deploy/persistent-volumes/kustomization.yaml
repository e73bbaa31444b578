# For backups and restores of PersistentVolumeClaims (docs/kubernetes-volumes.md): kubectl apply -k deploy/persistent-volumes
# It grants no namespaced permissions, so PVCs are listed every two minutes. To watch them instead, apply
# ../overlays/namespaced/watch-claims.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- operator.yaml

# An operator that serves its own namespace, and has no permissions in any other:
#   kubectl apply -k crds/                       (once, by an administrator of the cluster)
#   kubectl apply -k deploy/overlays/namespaced
# To serve more namespaces, name them in operator.yaml, and in each: kubectl -n NAMESPACE apply -f role.yaml
# For PersistentVolumeClaims: kubectl apply -k deploy/persistent-volumes, and in each namespace
#   kubectl -n NAMESPACE apply -f watch-claims.yaml      (new PVCs that name a policy are populated immediately)
#   kubectl -n NAMESPACE apply -f replace-claims.yaml    (rollbacks; it also has the objects for the whole cluster)
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: cinderbank-system
resources:
- ../../base
- role.yaml
patches:
- path: operator.yaml

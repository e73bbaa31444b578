# An operator that serves its own namespace, and has no right in any other:
#   kubectl apply -k crds/                       (once, by an administrator of the cluster)
#   kubectl apply -k deploy/overlays/namespaced
# To serve more namespaces, name them in operator.yaml, and in each: kubectl -n NAMESPACE apply -f role.yaml
# Successor: the chart with namespaces={...}.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: cinderbank-system
resources:
- ../../base
- role.yaml
patches:
- path: operator.yaml

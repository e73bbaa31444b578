# For Flux, Argo CD and kustomizations that refer to this directory. To set the image, see docs/getting-started.md
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- cinderbank.yaml
# The namespace is removed and set again. So a patch of yours finds these objects, whether it names their namespace or not.
namespace: cinderbank-system
patches:
- target: {kind: Deployment|Service|ServiceAccount}
  patch: '[{"op": "remove", "path": "/metadata/namespace"}]'

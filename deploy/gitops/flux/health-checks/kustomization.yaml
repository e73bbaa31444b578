# Adds the expressions of health-checks.yaml to every Flux Kustomization with the label
# cinderbank.io/health-checks=true, replacing its own healthCheckExprs. To use it, add the URL or path of this directory
# to `components` in the kustomization.yaml that lists your Flux Kustomizations.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- path: health-checks.yaml
  target:
    group: kustomize.toolkit.fluxcd.io
    kind: Kustomization
    labelSelector: cinderbank.io/health-checks=true

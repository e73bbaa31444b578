# A complete example for Flux (docs/gitops.md). Fill in flux.yaml, and preview it: kubectl kustomize deploy/gitops/flux
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- flux.yaml
components:
- health-checks

# Installs the operator from its own repository, and a team's bank and backups from the team's repository.
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: cinderbank
  namespace: flux-system
spec:
  interval: 1h
  url: https://git.example.org/cinderbank  # FILL-IN
  ref:
    tag: v0.7.0
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: cinderbank
  namespace: flux-system
spec:
  interval: 1h
  sourceRef:
    kind: GitRepository
    name: cinderbank
  path: ./deploy
  images:
  - name: localhost/cinderbank
    newName: registry.example.org/cinderbank  # FILL-IN
  prune: true                # except for the CRDs, which carry prune: disabled
  wait: true                 # until the CRDs and the Deployment are ready
  timeout: 5m
---
apiVersion: source.toolkit.fluxcd.io/v1
kind: GitRepository
metadata:
  name: shop
  namespace: flux-system
spec:
  interval: 5m
  url: https://git.example.org/shop  # FILL-IN
  ref:
    branch: main
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: shop-backups
  namespace: flux-system
  labels:
    cinderbank.io/health-checks: "true"  # ../health-checks puts the expressions here
spec:
  dependsOn:
  - name: cinderbank
  interval: 10m
  sourceRef:
    kind: GitRepository
    name: shop
  path: ./backups
  targetNamespace: shop
  prune: true                # keeps backups in the bank, unless their deletionPolicy is Delete: docs/gitops.md
  wait: true
  timeout: 6h                # longer than the longest backup or restore that is in Git

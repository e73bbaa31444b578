# Apply with base/ to add the operator's permissions in all namespaces, and the roles for users.
# Successor: deploy/cinderbank.yaml, or the chart.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- operator.yaml
- users.yaml

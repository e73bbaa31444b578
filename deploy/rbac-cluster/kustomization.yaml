# Beside base/: rights in all namespaces, and the roles of users.
# Successor: deploy/cinderbank.yaml, or the chart.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- operator.yaml
- users.yaml

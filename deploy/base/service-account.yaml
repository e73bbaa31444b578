# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/operator.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: cinderbank-operator
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
automountServiceAccountToken: false  # the Pod asks for it; nothing else that runs as this account gets one

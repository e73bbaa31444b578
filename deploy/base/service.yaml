# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/operator.yaml
# For Prometheus: /metrics on port http.
apiVersion: v1
kind: Service
metadata:
  name: cinderbank-operator
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  selector:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/component: operator
  ports:
  - name: http
    port: 8080
    targetPort: http

# The namespaces that the operator serves.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cinderbank-operator
  namespace: cinderbank-system
spec:
  template:
    spec:
      containers:
      - name: operator
        env:
        - name: CINDERBANK_NAMESPACES  # comma separated
          value: cinderbank-system

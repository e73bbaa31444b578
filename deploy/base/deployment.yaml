# Rendered from deploy/chart by `make manifest`. Do not edit.
---
# Source: cinderbank/templates/operator.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cinderbank-operator
  labels:
    app.kubernetes.io/name: cinderbank
    app.kubernetes.io/part-of: cinderbank
spec:
  # Only the leader is active (replicas.yaml), so an update can start the new Pod first.
  replicas: 1
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: cinderbank
      app.kubernetes.io/component: operator
  template:
    metadata:
      labels:
        "app.kubernetes.io/component": "operator"
        "app.kubernetes.io/name": "cinderbank"
        "app.kubernetes.io/part-of": "cinderbank"
      annotations:
        "kubectl.kubernetes.io/default-container": "operator"
    spec:
      serviceAccountName: cinderbank-operator
      automountServiceAccountToken: true
      # Longer than CINDERBANK_SHUTDOWN_GRACE_SECONDS (20), so that steps in flight end by themselves.
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      securityContext:
        # No user by number: the image has one (65532), and OpenShift gives each namespace its own.
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      volumes:
      - name: tmp
        emptyDir:
          # In memory: what passes through here may be credentials, which no node's disk should keep.
          medium: Memory
          sizeLimit: 64Mi
      containers:
      - name: operator
        args: ["operator"]
        image: cinderbank:0.7.0
        imagePullPolicy: IfNotPresent
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: ["ALL"]
        volumeMounts:
        - name: tmp
          mountPath: /tmp
        env:
        - name: CINDERBANK_NAMESPACES  # empty: all
          value: ""
        ports:
        - name: http  # /healthz, /readyz, /metrics
          containerPort: 8080
        startupProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 2
          failureThreshold: 60
        livenessProbe:
          httpGet: {path: /healthz, port: http}
          periodSeconds: 20
          timeoutSeconds: 5
          failureThreshold: 3
        readinessProbe:
          httpGet: {path: /readyz, port: http}
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 1280Mi
          requests:
            cpu: 200m
            memory: 384Mi

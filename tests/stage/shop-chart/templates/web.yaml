apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: files
  labels: {app: shop, app.kubernetes.io/version: {{ quote .Values.version }}}
spec:
  storageClassName: cinder
  {{- include "claim" . | indent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, labels: {app: shop}}
spec:
  selector: {matchLabels: {app: shop, part: web}}
  template:
    metadata:
      labels: {app: shop, part: web}
      annotations: {cinderbank.io/hook-containers: web}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      containers:
      - name: web
        {{- include "container" . | indent 8 }}
        command: [sleep, infinity]
      volumes:
      - {name: data, persistentVolumeClaim: {claimName: files}}
      {{- include "machineVolumes" . | indent 6 }}

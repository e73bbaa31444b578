apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, labels: {app: shop}}
spec:
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel  # so Kubernetes lets no Pod wait for another
  selector: {matchLabels: {app: shop, part: db}}
  template:
    metadata:
      labels: {app: shop, part: db}
      annotations: {cinderbank.io/hook-containers: db}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1800
      containers:
      - name: db
        {{- include "container" . | indent 8 }}
        command: [/bin/sh, -ec]
        args:
        - |
          mkdir -pm 1777 /tmp /var/run/postgresql
          install -d -m 700 -o postgres /data/db
          postgres="setpriv --reuid postgres --regid postgres --clear-groups $(ls -d /usr/lib/postgresql/*/bin | tail -1)"
          [ -e /data/db/PG_VERSION ] || { $postgres/initdb --no-sync --wal-segsize=1 -A trust /data/db; sync -f /data; }
          exec $postgres/postgres -D /data/db -c listen_addresses= -c shared_buffers=8MB
        startupProbe:
          exec: {command: [pg_isready, -U, postgres]}
          periodSeconds: 2
          timeoutSeconds: 30
          failureThreshold: 300
        lifecycle:
          preStop: {exec: {command: [/bin/sh, -c, "while [ -e /tmp/linger ]; do sleep 1; done"]}}
      volumes:
      {{- include "machineVolumes" . | indent 6 }}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      storageClassName: cinder-late
      {{- include "claim" . | indent 6 }}

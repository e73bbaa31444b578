# Hooks for PostgreSQL, for MariaDB or MySQL, and for any file system. Keep those that you need.
# The namespace and the Pods must allow hooks first: see docs/servers.md.
apiVersion: cinderbank.io/v1alpha1
kind: VolumeBackupPolicy
metadata:
  name: shop
spec:
  schedule: "0 2 * * *"
  selector:
    persistentVolumeClaims: {matchLabels: {app: shop}}
  template:
    spec:
      cloudCredentialsRef: {secretName: openstack, cloudName: openstack}
      bankRef: {name: main}
      hooks:
      # PostgreSQL recovers from a snapshot of one volume, and a checkpoint shortens the recovery. It does not stop
      # writes: if data and WAL are on several volumes, freeze all of them with the hook fsfreeze as well.
      - name: postgresql
        podSelector: {matchLabels: {database: postgresql}}
        before: psql -U "${POSTGRES_USER:-postgres}" -d postgres -c CHECKPOINT
        timeout: 5m
      # The lock ends with its session, so `cat` keeps the client running. The last statement fails if the session was
      # lost. InnoDB still writes in the background: for several volumes add fsfreeze.
      - name: mysql
        podSelector: {matchLabels: {database: mysql}}
        before: |
          { echo "FLUSH TABLES WITH READ LOCK; SELECT 'locked';"; cat; echo "UNLOCK TABLES;"; } |
            MYSQL_PWD="$MYSQL_ROOT_PASSWORD" mysql -u root --skip-column-names --unbuffered --skip-reconnect
        readyLine: locked
      # The same for MariaDB.
      - name: mariadb
        podSelector: {matchLabels: {database: mariadb}}
        before: |
          { echo "FLUSH TABLES WITH READ LOCK; SELECT 'locked';"; cat; echo "UNLOCK TABLES;"; } |
            MYSQL_PWD="$MARIADB_ROOT_PASSWORD" mariadb -u root --skip-column-names --unbuffered --skip-reconnect
        readyLine: locked
      # It comes last, once for each volume. It needs root and the capability SYS_ADMIN, best in a sidecar: name that
      # in `container`. /data MUST be the Cinder volume. On an emptyDir or a hostPath it would freeze the node's disk.
      - name: fsfreeze
        podSelector: {matchLabels: {app: shop}}
        before: fsfreeze --freeze /data
        after: fsfreeze --unfreeze /data

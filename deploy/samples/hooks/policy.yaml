# Hooks for PostgreSQL, for MariaDB or MySQL, and for any file system. Keep those that you need.
# The namespace and the Pods must allow hooks first: see docs/hooks.md.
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
      # writes: if data and WAL are on several volumes, they are Consistent only with the hook fsfreeze for each.
      - name: postgresql
        podSelector: {matchLabels: {database: postgresql}}
        before: psql -U "${POSTGRES_USER:-postgres}" -d postgres -c CHECKPOINT
        timeout: 5m
        maxFreeze: 15m  # it holds nothing, and must outlast the timeouts of the other Pods and hooks
      # MySQL 8.0 or later. Its lock waits for all running statements, and writers wait behind it. So this hook, which
      # locks nothing, first waits until no Pod runs a long statement.
      - name: mysql-quiet
        podSelector: {matchLabels: {database: mysql}}
        before: |
          while
            long=$(MYSQL_PWD="$MYSQL_ROOT_PASSWORD" mysql -u root -Ne "SELECT id FROM information_schema.processlist
              WHERE time > 1 AND info IS NOT NULL AND state != 'User lock' AND user != 'system user'") || exit
            [ "$long" ]
          do echo "waiting for the sessions" $long >&2; sleep 1; done
        timeout: 5m
        maxFreeze: 15m
      # `before` fails rather than ask for the lock behind a long statement or LOCK TABLES, or wait more than 3 s for it.
      # The lock ends with its session, so `cat` keeps the client running, and `kill` ends the hook when the client has
      # failed or lost its session. InnoDB still writes in the background: for several volumes add fsfreeze.
      # If a long query begins in the very second of the FLUSH, MySQL blocks its tables until it ends, even though the
      # FLUSH has failed. `after` cancels such a query, which it finds in the Performance Schema.
      - name: mysql
        podSelector: {matchLabels: {database: mysql}}
        before: |
          sql() { MYSQL_PWD="$MYSQL_ROOT_PASSWORD" mysql -u root -N --unbuffered --skip-reconnect "$@"; }
          for ms in 0 10 30 100 300 1000 1000 1000; do  # the age from which a statement may be a long one
            long=$(sql -e "SELECT id FROM information_schema.processlist WHERE id != CONNECTION_ID()
              AND info IS NOT NULL AND state != 'User lock' AND user != 'system user' AND (time > 0 OR id IN (
                SELECT processlist_id FROM performance_schema.events_statements_current
                JOIN performance_schema.threads USING (thread_id) WHERE timer_wait > $ms * 1e9))
              UNION SELECT processlist_id FROM performance_schema.metadata_locks JOIN performance_schema.threads
              ON thread_id = owner_thread_id WHERE lock_type IN ('SHARED_READ_ONLY', 'SHARED_NO_READ_WRITE')")
            [ "$long" ] || break
            sleep 0.3
          done
          [ -z "$long" ] || { echo "the lock would wait for the sessions" $long >&2; exit 1; }
          touch /dev/shm/cinderbank-mysql-flush
          { echo "SET lock_wait_timeout = 3; FLUSH TABLES WITH READ LOCK; SELECT 'locked';"; cat; echo "UNLOCK TABLES;"; } |
            { sql || kill $$; }
          rm -f /dev/shm/cinderbank-mysql-flush
        readyLine: locked
        after: |
          [ -e /dev/shm/cinderbank-mysql-flush ] || exit 0
          sql() { MYSQL_PWD="$MYSQL_ROOT_PASSWORD" mysql -u root -Ne "$1"; }
          readers=$(sql "DO SLEEP(1); SELECT DISTINCT processlist_id,
            CONCAT(sys.quote_identifier(object_schema), '.', sys.quote_identifier(object_name))
            FROM performance_schema.metadata_locks JOIN performance_schema.threads ON thread_id = owner_thread_id
            WHERE object_type = 'TABLE' AND processlist_time > 0 AND processlist_command != 'Sleep'
            AND processlist_state NOT LIKE 'Waiting for%'")
          printf '%s\n' "$readers" | while read -r id table; do
            if [ "$id" ] && sql "SET lock_wait_timeout = 1; SELECT 1 FROM $table LIMIT 0" 2>&1 | grep -q '^ERROR 1205'
            then echo "canceling the query of session $id" >&2; sql "KILL QUERY $id"; fi
          done
          rm -f /dev/shm/cinderbank-mysql-flush
      # MariaDB 10.4 or later, whose lock waits only for statements that write.
      - name: mariadb
        podSelector: {matchLabels: {database: mariadb}}
        before: |
          { echo "SET lock_wait_timeout = 3; FLUSH TABLES WITH READ LOCK; SELECT 'locked';"; cat; echo "UNLOCK TABLES;"; } |
            { MYSQL_PWD="$MARIADB_ROOT_PASSWORD" mariadb -u root -N --unbuffered --skip-reconnect || kill $$; }
        readyLine: locked
      # It comes last, once for each volume. It needs root and the capability SYS_ADMIN, best in a sidecar: name that
      # in `container`. /data MUST be the Cinder volume. On an emptyDir or a hostPath it would freeze the node's disk.
      - name: fsfreeze
        podSelector: {matchLabels: {app: shop}}
        before: sync -f /data; fsfreeze --freeze /data  # writers would wait while fsfreeze writes out the cache
        after: fsfreeze --unfreeze /data

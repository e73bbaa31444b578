# S3 credentials. Prefer this command, so that this file contains no secret:
#   kubectl create secret generic bank --from-literal=access-key-id=... --from-file=secret-access-key=FILE
# The credentials need permission to get, put, list and delete objects in the bucket. With accessMode ReadOnly, get and
# list are enough.
apiVersion: v1
kind: Secret
metadata:
  name: bank
stringData:
  access-key-id: FILL-IN
  secret-access-key: FILL-IN

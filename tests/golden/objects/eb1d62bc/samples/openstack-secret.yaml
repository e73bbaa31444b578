# OpenStack credentials for the objects of this namespace. Prefer one of these commands, so that this
# file contains no secret:
#   kubectl create secret generic openstack --from-file=clouds.yaml
#   kubectl create secret generic openstack --from-file=clouds.yaml --from-file=cacert=ca.pem
# An application credential is best (`openstack application credential create cinderbank`): it can be
# revoked separately, and is limited to one project. Role `member` is enough.
apiVersion: v1
kind: Secret
metadata:
  name: openstack
stringData:
  clouds.yaml: |
    clouds:
      openstack:             # spec.cloudCredentialsRef.cloudName
        auth_type: v3applicationcredential
        auth:
          auth_url: https://keystone.example.org:5000/v3
          application_credential_id: FILL-IN
          application_credential_secret: FILL-IN
        region_name: RegionOne
  # cacert: |                # only for a private certificate authority
  #   -----BEGIN CERTIFICATE-----

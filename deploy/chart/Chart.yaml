apiVersion: v2
name: cinderbank
description: Backs up OpenStack Cinder volumes into an S3 bucket, and restores them at any site
type: application
version: 0.7.0      # `make manifest` copies both from pyproject.toml
appVersion: 0.7.0   # the tag of the image
kubeVersion: ">=1.29.0-0"

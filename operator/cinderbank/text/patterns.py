"""The regular expressions that the settings, the custom resources and the S3 store share."""

ROLE_PATTERN = r"^arn:[A-Za-z0-9:/_+=.@-]+$"
ENDPOINT_PATTERN = r"^https?://([A-Za-z0-9._-]+|\[[0-9a-fA-F:]+\])(:[0-9]{1,5})?(/[A-Za-z0-9._~-]+)*/?$"

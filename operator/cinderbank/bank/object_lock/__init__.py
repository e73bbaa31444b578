"""Sets S3 Object Lock on every object that a backup needs."""

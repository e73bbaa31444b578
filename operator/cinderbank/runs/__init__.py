"""What backups and restores share: the reconciliation loop, steps, intents, retries, quota and conditions."""

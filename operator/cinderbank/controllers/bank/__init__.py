"""Reconciles BackupBanks and BankChecks, with their RecoveryPoints and copies."""

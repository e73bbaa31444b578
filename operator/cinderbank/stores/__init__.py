"""Opens a bank from its BankConfig, in an S3 bucket or in a directory."""

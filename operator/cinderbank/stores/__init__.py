"""The implementations of ObjectStore (S3 and a directory), and the opening of a bank from its BankConfig."""

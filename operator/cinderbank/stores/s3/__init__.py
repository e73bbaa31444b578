"""Stores the objects of a bank on S3. No other package imports an S3 SDK."""

"""A small model of the bank's protocol, to test it with very many random orders of requests.

Sessions are numbers, chunks have no content, and each step is one request. The model tests whether the *order* of the
requests is safe. tests/crash/bank tests that the real code sends them in this order. See `python -m tests.model --help`
and docs/testing.md.
"""

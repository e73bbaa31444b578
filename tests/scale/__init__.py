"""Measurements with very many objects, each a program that needs the test environment."""

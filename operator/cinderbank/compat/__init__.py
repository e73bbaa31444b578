"""Code that only earlier releases need: their import paths, their replaced functions, and deprecated features.

Only `app` and the root package import it. What a lower layer has to call is in that layer, under the name `compat`.
"""

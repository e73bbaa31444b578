apiVersion: v2
name: shop
description: An application for tests. PostgreSQL in a StatefulSet, a Deployment with a claim, and their policy.
version: 1.0.0

"""The custom resources: their fields, defaults and rules. The CRDs are generated from them."""

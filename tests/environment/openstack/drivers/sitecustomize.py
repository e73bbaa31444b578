"""Python runs this at the start of each OpenStack service. Fewer garbage collections make them start and answer faster."""

import gc

gc.set_threshold(50_000, 10, 10)

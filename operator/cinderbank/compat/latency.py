"""The constants with which earlier releases derived the chunks in flight from a store's latency."""

LOCAL_RTT_SECONDS = NEAR_SECONDS = 0.010
CONNECTION_BYTES = 1 << 20

"""A restore that updates or takes a standby volume. standby/state.py shows both sides of the lease."""

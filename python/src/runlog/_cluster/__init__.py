"""The requests to a cluster. These modules know nothing of leases and steps."""

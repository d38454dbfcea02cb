// Package leases serves the leases of runs, locks, and all leases of one holder together. It also serves
// requests to cancel a run, which the holder of the run's lease gets with its next response.
package leases

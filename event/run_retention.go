package event

// Retention says how long ended runs are kept. It is part of the replicated state, so all nodes purge the same runs.
// The zero value purges nothing.
type Retention struct {
	// MaxAgeMs is how long a run is kept after its end. If it is nil, no run is purged because of its age.
	MaxAgeMs *int64 `json:"maxAgeMs"`
	// MaxRuns is how many ended runs are kept. The runs that ended last are kept. If it is nil, their number is not
	// limited.
	MaxRuns *int64 `json:"maxRuns"`
	// Suspended says that no run is purged, not even one with its own retention time. It is set when the cluster is
	// created from a backup or recovered, because the restored runs may already be too old. Setting the retention again
	// ends this.
	Suspended bool `json:"suspended,omitempty"`
	// ForgetAfterMs is how long the id of a deleted or purged run stays in use. It must be above 24 hours. If it is nil, the
	// id stays for ever.
	ForgetAfterMs *int64 `json:"forgetAfterMs,omitempty"`
}

// RetainForever is a retention time for a single run: the run is kept, whatever the cluster's [Retention] says.
const RetainForever int64 = -1

// MaxRetainMs is the maximum of all retention times: a hundred years.
const MaxRetainMs = 100 * 365 * 24 * 60 * 60 * 1000

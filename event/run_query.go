package event

import "strings"

// This file has the queries and results with which readers list runs and read their records, page by page.

// Page is the result of one read of a stream: consecutive records, and the stream's tail at that time.
//
// Invariant: Records are in order and without gaps. The last one's offset is below Tail.
type Page struct {
	Records []Record
	Tail    Offset
	Ended   bool // a terminal event is at Tail-1
}

// Scope says which runs a projection includes. In a request, the zero value stands for the projection's default.
type Scope uint8

// The scopes.
const (
	// ScopeRun includes only the run.
	ScopeRun Scope = iota + 1
	// ScopeThread also includes the thread's earlier runs, in order of creation, before it.
	ScopeThread
	// ScopeBranch includes the runs that lead to the run. A run follows its parent. A run without a parent follows the run
	// before it in the thread. A run that is its own parent begins the branch.
	ScopeBranch
)

// RunQuery selects runs for a list, page by page. The zero value lists all runs, the newest first, in pages of
// DefaultRunLimit. A run must match each filter that is set. For example, Wait selects the runs that wait for this reason, and
// Caller the children that this run has called.
type RunQuery struct {
	Status          Status
	Lease           LeaseState // LeaseStateNone: never leased, or the lease is gone
	Holder          HolderID
	ExpiresWithinMs *int64
	ThreadID        ThreadID
	ParentRunID     RunID
	Wait            WaitReason
	Agent           AgentName
	Caller          RunID
	Metadata        Labels
	Since, Until    *Time  // only runs that started at Since or later, and before Until. A recorded start counts
	Prefix          string // of the run id
	Ascending       bool   // oldest first
	Limit           int    // 0: DefaultRunLimit; at most MaxRunLimit
	Cursor          string // RunPage.NextCursor of the previous page
	Summary         bool   // add Run.Summary to each run
	ThreadPrefix    string // of the id of the run's thread
	// Tool selects the runs that have called this tool.
	Tool string
	// Cause selects the failed and lost runs of one group of [ByCause].
	Cause Cause
	// InheritMetadata lets Metadata and Agent select the runs that statistics count for them: see [StatsQuery.OwnValues].
	InheritMetadata bool
	// MinDurationMs selects runs whose last event came at least so long after their creation, or whose recorded duration is so long.
	MinDurationMs int64
	// OnlyFailedChildren leaves out the children of other runs, unless they have failed or are lost.
	OnlyFailedChildren bool
	// GrantedPrefix is a prefix of the run id or of the thread id. A node takes it from the caller's grants. Clients do not
	// send it.
	GrantedPrefix string
}

// HasPrefixes reports whether the ids of a run and of its thread have the prefixes of the query.
func (q *RunQuery) HasPrefixes(run RunID, thread ThreadID) bool {
	return strings.HasPrefix(string(run), q.Prefix) && strings.HasPrefix(string(thread), q.ThreadPrefix) &&
		(strings.HasPrefix(string(run), q.GrantedPrefix) || strings.HasPrefix(string(thread), q.GrantedPrefix))
}

// LeaseStateNone selects runs without a lease in a [RunQuery].
const LeaseStateNone LeaseState = "none"

// Limits for a page of a list.
const (
	DefaultRunLimit = 100
	MaxRunLimit     = 1000
)

// RunPage is one page of a list. NextCursor is empty on the last page.
type RunPage struct {
	Runs       []Run  `json:"runs"`
	NextCursor string `json:"nextCursor,omitempty"`
}

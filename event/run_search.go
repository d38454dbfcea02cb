package event

// This file has the filter for runs, and the queries and results of the text search.

// RunFilter selects the runs of a search or of statistics. The zero value selects all runs.
type RunFilter struct {
	Prefix   string // of the run id
	ThreadID ThreadID
	Status   Status
	Tool     string // only runs that called this tool
	Since    *Time  // only runs that started at this time or later
	Until    *Time  // only runs that started before this time
	Agent    AgentName
	Metadata Labels

	ThreadPrefix string // of the id of the run's thread
}

// SearchQuery requests one page of a search.
type SearchQuery struct {
	// Words must all be in one message. Words in double quotes must stand together.
	Words string
	RunFilter
	Limit  int    // of hits; 0: DefaultSearchLimit; at most MaxSearchLimit
	Cursor string // SearchPage.Cursor of the previous page
}

// Limits for a page of a search.
const (
	DefaultSearchLimit = 20
	MaxSearchLimit     = 1000
)

// SearchPage is one page of a search. It can have a cursor although it has no hits.
type SearchPage struct {
	Hits         []Hit  `json:"hits"`
	ScannedRuns  uint64 `json:"scannedRuns"`      // searched for this page
	ArchivedRuns uint64 `json:"archivedRuns"`     // skipped for this page, because they cannot be read from the archive
	Cursor       string `json:"cursor,omitempty"` // empty if no runs remain
}

// Hit is a message that a search found.
type Hit struct {
	RunID     RunID    `json:"runId"`
	ThreadID  ThreadID `json:"threadId"`
	MessageID string   `json:"messageId"` // as in the run's transcript
	Role      string   `json:"role"`
	Offset    Offset   `json:"offset"`  // of the event that began the message
	Snippet   string   `json:"snippet"` // plain text around the first word of the query
}

// Summary describes a run or a thread in a list.
type Summary struct {
	Title           string `json:"title"`
	ToolCalls       uint64 `json:"toolCalls"`
	FailedToolCalls uint64 `json:"failedToolCalls"`
	InputTokens     uint64 `json:"inputTokens"`
	OutputTokens    uint64 `json:"outputTokens"`
	// CachedInputTokens are a part of InputTokens.
	CachedInputTokens uint64 `json:"cachedInputTokens,omitempty"`
	// TokensIncomplete says that tokens may be missing. [RunUsage] has the reasons.
	TokensIncomplete bool `json:"tokensIncomplete,omitempty"`
}

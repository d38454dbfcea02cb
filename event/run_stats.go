package event

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// This file has the query and the result of the statistics over runs.

// StatsQuery selects the runs of statistics, and says how to divide them.
type StatsQuery struct {
	RunFilter
	// OwnValues compares the filters Metadata and Agent only with a run's own values. By default, a child or a resumed run that
	// lacks a value counts under that of the run which has begun its work.
	OwnValues bool
	Interval  Interval // adds [Stats.Intervals]
	TimeZone  string   // of the intervals, such as Europe/Berlin; empty: UTC
	By        Grouping // adds [Stats.Groups]
}

// Start returns the beginning of the period. Without Since, the period is the 24 hours before now, or before an earlier Until.
func (q *StatsQuery) Start(now Time) Time {
	const dayMs = 24 * 60 * 60 * 1000
	if q.Since != nil {
		return *q.Since
	}
	if q.Until != nil {
		now = min(now, *q.Until)
	}
	return max(0, now-dayMs)
}

// Interval is the length of the intervals of statistics.
type Interval string

// The lengths of intervals. Both follow the local time, so a day can have 23 or 25 hours.
const (
	IntervalHour Interval = "hour"
	IntervalDay  Interval = "day"
)

// Grouping says by which value statistics group the runs.
type Grouping string

// The groupings beside those of [ByMetadata].
const (
	ByTenant Grouping = "tenant"
	ByAgent  Grouping = "agent"
	ByCause  Grouping = "cause" // only failed and lost runs are in these groups
)

const metadataGrouping = "metadata."

// ByMetadata returns the grouping by a field of the runs' metadata.
func ByMetadata(name string) Grouping { return Grouping(metadataGrouping + name) }

// MetadataName returns the name that [ByMetadata] has got. For another grouping, it returns that grouping and false.
func (g Grouping) MetadataName() (name string, ok bool) {
	return strings.CutPrefix(string(g), metadataGrouping)
}

// Check returns an error unless g is a grouping.
func (g Grouping) Check() error {
	name, isMetadata := g.MetadataName()
	switch {
	case len(name) > MaxLabelNameBytes && isMetadata:
		return fmt.Errorf("takes only names of metadata with at most %d bytes", MaxLabelNameBytes)
	case isMetadata && name != "", g == ByTenant, g == ByAgent, g == ByCause:
		return nil
	}
	return errors.New("must be tenant, agent, cause or metadata.NAME, such as metadata.customer")
}

// MaxGroups is how many groups statistics have at most, beside the one with [GroupStats.Rest].
const MaxGroups = 10_000

// MaxStatsRows is how many tools and how many models statistics have at most, beside the row for the rest.
const MaxStatsRows = 10_000

// Stats are the statistics of the selected runs that started at Since or later. The name of each tool, model and provider is a
// [ShortName].
type Stats struct {
	Runs         map[Status]uint64 `json:"runs"`
	Tools        []ToolStats       `json:"tools"`        // most calls first
	Usage        []ModelUsage      `json:"usage"`        // most tokens first
	ArchivedRuns uint64            `json:"archivedRuns"` // skipped, because they cannot be read from the archive
	Since        Time              `json:"since"`
	// Complete is false if the request has stopped at its limit of time or of archive reads. Since is then later than requested.
	Complete bool `json:"complete"`
	// Waits counts those runs with [StatusRunning] that have no host, by what they wait for.
	Waits map[WaitReason]uint64 `json:"waits,omitempty"`

	// Tokens is the sum of Usage.
	Tokens TokenSum `json:"tokens"`
	// Cost is nil if the node has no prices.
	Cost *CostEstimate `json:"cost,omitempty"`
	// Intervals are in order of time, without gaps. They are nil unless the query has asked for them, and so are Groups.
	Intervals []IntervalStats `json:"intervals,omitzero"`
	// Groups are in the order of [Grouping.Compare].
	Groups []GroupStats `json:"groups,omitzero"`
	// GroupsComplete is set with Groups. It is false if there are more than [MaxGroups], so that the ranking can miss any.
	GroupsComplete *bool `json:"groupsComplete,omitempty"`
}

// ToolStats are the statistics of one tool. Failed, Interrupted and Denied count the calls with that [CallOutcome].
type ToolStats struct {
	Name        string `json:"name"`
	Calls       uint64 `json:"calls"`
	Failed      uint64 `json:"failed"`
	Interrupted uint64 `json:"interrupted"`
	// P50Ms and P99Ms are percentiles of the time from a call's start to its result. They are nil if no call has a known
	// duration.
	P50Ms *int64 `json:"p50Ms,omitempty"`
	P99Ms *int64 `json:"p99Ms,omitempty"`

	Denied uint64 `json:"denied"`
	// Rest marks the sum of all tools beyond [MaxStatsRows]. It has no name.
	Rest bool `json:"rest,omitempty"`
}

// Compare orders tools: the most calls come first, and the rest comes last.
func (t ToolStats) Compare(other ToolStats) int {
	return cmp.Or(restLast(t.Rest, other.Rest), cmp.Compare(other.Calls, t.Calls), cmp.Compare(t.Name, other.Name))
}

// ModelUsage is the number of tokens that one model used. Provider and Model are empty if the host did not name them.
type ModelUsage struct {
	Provider     string `json:"provider"`
	Model        string `json:"model"`
	InputTokens  uint64 `json:"inputTokens"`
	OutputTokens uint64 `json:"outputTokens"`
	// CachedInputTokens are a part of InputTokens.
	CachedInputTokens uint64 `json:"cachedInputTokens,omitempty"`
	// CacheWriteInputTokens are the part of InputTokens that the provider has put into its cache.
	CacheWriteInputTokens uint64 `json:"cacheWriteInputTokens,omitempty"`
	// Rest marks the sum of the models that have no row of their own, because a run or the statistics have too many. It has no names.
	Rest bool `json:"rest,omitempty"`
	// TokensIncomplete says that tokens of the model are missing. It is set only in [Stats].
	TokensIncomplete bool `json:"tokensIncomplete,omitempty"`

	// Cost is set only in [Stats], and only if the node has prices.
	Cost *CostEstimate `json:"cost,omitempty"`
	// PriceKey is the entry of the node's prices that has matched, if any.
	PriceKey string `json:"priceKey,omitempty"`
}

// Compare orders models: the most tokens come first, and the rest comes last.
func (u ModelUsage) Compare(other ModelUsage) int {
	byTokens := cmp.Compare(other.InputTokens+other.OutputTokens, u.InputTokens+u.OutputTokens)
	return cmp.Or(restLast(u.Rest, other.Rest), byTokens, cmp.Compare(u.Provider, other.Provider), cmp.Compare(u.Model, other.Model))
}

// restLast compares two rows by whether they are the rest.
func restLast(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Subtotal has the figures of a part of the selected runs. A call counts in the run that has made it.
type Subtotal struct {
	Runs map[Status]uint64 `json:"runs"`
	// Queued counts those runs with [StatusRunning] that have no host: see [Stats.Waits].
	Queued          uint64 `json:"queued,omitempty"`
	ToolCalls       uint64 `json:"toolCalls"`
	FailedToolCalls uint64 `json:"failedToolCalls"`
	Tokens
	// TokensIncomplete says that tokens may be missing. [Stats.Tokens] has the reasons.
	TokensIncomplete bool `json:"tokensIncomplete,omitempty"`
	// Cost is nil if the node has no prices.
	Cost *CostEstimate `json:"cost,omitempty"`
	// P50Ms and P99Ms are percentiles of the time from a run's creation to its end. They are nil if no run has ended.
	P50Ms *int64 `json:"p50Ms,omitempty"`
	P99Ms *int64 `json:"p99Ms,omitempty"`
}

// CountRuns returns the number of runs of all statuses.
func (s *Subtotal) CountRuns() (n uint64) {
	for _, runs := range s.Runs { // in any order
		n += runs
	}
	return n
}

// IntervalStats are the statistics of the selected runs that started at Start or later, and before End. The period of the
// statistics can cover only a part of the first and of the last interval.
type IntervalStats struct {
	Start Time `json:"start"`
	End   Time `json:"end"`
	Subtotal
}

// GroupStats are the statistics of the selected runs that have the same value.
type GroupStats struct {
	// Value is the tenant without its colon, the agent, the value in the metadata, or the code of the error. It is nil for the
	// runs without a value.
	Value *string `json:"value,omitempty"`
	// Exception is the second part of a cause: the class of what the agent or its step has thrown. It is known only for runs on
	// which the caller has write.
	Exception string `json:"exception,omitempty"`
	// Rest marks the sum of all groups beyond [MaxGroups].
	Rest bool `json:"rest,omitempty"`
	Subtotal
	// LatestAt is the latest end of a run with this cause, and Example is that run. Only [ByCause] sets them.
	LatestAt Time            `json:"latestAt,omitempty"`
	Example  *FailureExample `json:"example,omitempty"`
	// Cause selects the runs of this group in a list. Only [ByCause] sets it and the next fields.
	Cause Cause `json:"cause,omitempty"`
	// Messages counts the runs by [FailureExample.Message]. Steps counts those that a step has ended, by a name without numbers
	// and ids, such as "order/charge" or "tool:refund".
	Messages Ranking `json:"messages,omitzero"`
	Steps    Ranking `json:"steps,omitzero"`
	// HiddenRuns counts the runs on which the caller lacks write. Their exceptions and steps, if they have any, are left out.
	HiddenRuns uint64 `json:"hiddenRuns,omitempty"`
}

// FailureExample is a run that has failed or is lost.
type FailureExample struct {
	RunID RunID `json:"runId"`
	// Message is the beginning of the exception's message if the caller has write on the run, or else that of the run's error.
	Message string `json:"message"`
	// Step is the full name of the innermost step whose error the exception is or wraps, if any. It needs write, too.
	Step string `json:"step,omitempty"`
}

// Compare orders groups: the most frequent causes come first, and otherwise the most expensive groups. Without prices, these are
// the groups with the most tokens. The rest comes last.
func (g Grouping) Compare(a, b GroupStats) int {
	if a.Rest != b.Rest {
		return restLast(a.Rest, b.Rest)
	}
	var byCost int
	if g != ByCause {
		byCost = cmp.Or(cmp.Compare(b.usd(), a.usd()), cmp.Compare(b.InputTokens+b.OutputTokens, a.InputTokens+a.OutputTokens))
	}
	if byCost != 0 {
		return byCost
	}
	return cmp.Or(cmp.Compare(b.CountRuns(), a.CountRuns()), compareValues(a.Value, b.Value), cmp.Compare(a.Exception, b.Exception))
}

func (s *Subtotal) usd() float64 {
	if s.Cost == nil {
		return 0
	}
	return s.Cost.USD
}

// compareValues puts the absent value last.
func compareValues(a, b *string) int {
	switch {
	case a != nil && b != nil:
		return cmp.Compare(*a, *b)
	case a != nil:
		return -1
	case b != nil:
		return 1
	}
	return 0
}

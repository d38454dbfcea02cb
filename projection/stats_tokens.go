package projection

import (
	"encoding/json"
	"math"
	"slices"
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// Spending adds the tokens in the step records of a run, for each model. They count if the run's terminal event has no
// usage: the run is open, or the cluster has ended it. The zero value has no records.
type Spending struct {
	models    runUsage
	unmetered []event.ModelUsage // see [Tally.Unmetered]
}

// Apply processes one record of the run. A step record is an event with its content in the field "event". The caller must read
// the records with that content, which ordinary reads hide.
func (s *Spending) Apply(r event.Record) {
	if event.IsStepRecord(r.Raw) {
		s.add(scan.Field(r.Raw, "event"))
	}
}

// add takes the content of a step record.
func (s *Spending) add(record []byte) {
	usage := usageOf(scan.Field(record, "usage"))
	s.addUnmetered(record, usage)
	for _, u := range usage {
		s.models.add(u)
	}
}

// Usage returns the sums so far.
func (s *Spending) Usage() []event.ModelUsage { return s.models.list() }

// JSON returns the sums in the form of a terminal event, or nil if there are none.
func (s *Spending) JSON() json.RawMessage {
	usage := s.Usage()
	if len(usage) == 0 {
		return nil
	}
	b, _ := json.Marshal(usage) // texts and numbers cannot fail
	return b
}

// addUnmetered notes the models that have reported no tokens in a step that has succeeded. A stream of Chat Completions has none by
// default. A call that has failed also has none, but costs nothing.
func (s *Spending) addUnmetered(record []byte, usage []event.ModelUsage) {
	hasTokens := func(u event.ModelUsage) bool { return u.InputTokens+u.OutputTokens > 0 }
	if len(usage) == 0 || slices.ContainsFunc(usage, hasTokens) || !hasSucceeded(record) {
		return
	}
	for _, u := range usage {
		name := event.ModelUsage{Provider: u.Provider, Model: u.Model}
		if len(s.unmetered) < maxUnmetered && !u.Rest && !slices.Contains(s.unmetered, name) {
			s.unmetered = append(s.unmetered, name)
		}
	}
}

// maxUnmetered is far more models than a run uses.
const maxUnmetered = 100

func hasSucceeded(record []byte) bool {
	return scan.Field(record, "step") != nil && scan.Field(record, "error") == nil && scan.Field(record, "interrupted") == nil
}

// maxTokens is the largest number that JSON readers can represent exactly.
const maxTokens = 1<<53 - 1

// AddTokens adds two numbers of tokens. The sum stops at the largest number that JSON readers can represent exactly.
func AddTokens(a, b uint64) uint64 { return min(a+b, maxTokens) }

// AddUsage adds the tokens of u to sum.
func AddUsage(sum *event.ModelUsage, u event.ModelUsage) {
	sum.InputTokens, sum.OutputTokens = AddTokens(sum.InputTokens, u.InputTokens), AddTokens(sum.OutputTokens, u.OutputTokens)
	sum.CachedInputTokens = AddTokens(sum.CachedInputTokens, u.CachedInputTokens)
	sum.CacheWriteInputTokens = AddTokens(sum.CacheWriteInputTokens, u.CacheWriteInputTokens)
}

// usageOf reads the usage of a terminal event or a step record. Lenient runs can have one object instead of the list.
func usageOf(raw []byte) []event.ModelUsage {
	if scan.IsObject(raw) {
		return []event.ModelUsage{modelUsage(raw)}
	}
	var usage usageList
	list := scan.Elements(raw)
	for v, ok := list.Next(); ok; v, ok = list.Next() {
		if scan.IsObject(v) {
			usage.add(modelUsage(v))
		}
	}
	return usage.list()
}

func modelUsage(raw []byte) event.ModelUsage {
	tokens := func(name string) uint64 {
		n, err := strconv.ParseFloat(string(scan.Field(raw, name)), 64) // JSON also allows 1e3 and 12.0
		if err != nil || n < 0 {
			return 0
		}
		return uint64(math.Min(n, maxTokens))
	}
	return event.ModelUsage{
		Provider: event.ShortName(goString(scan.Field(raw, "provider"))), Model: event.ShortName(goString(scan.Field(raw, "model"))),
		InputTokens: tokens("inputTokens"), OutputTokens: tokens("outputTokens"), CachedInputTokens: tokens("cachedInputTokens"),
		CacheWriteInputTokens: tokens("cacheWriteInputTokens"),
	}
}

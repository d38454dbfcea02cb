package steptree

import (
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/spending"
)

// This file adds up the tokens of each step, by model.

// maxUsageBytes is what the JSON of one model's tokens counts for in the size of a step: see size_limits.go.
const maxUsageBytes = 1000

// usageFields are the fields of AG-UI's usage that a tree shows.
var usageFields = []string{"inputTokens", "outputTokens", "totalTokens", "reasoningTokens", "cachedInputTokens", "cacheWriteInputTokens"}

// tokens has a sum for each model.
type tokens []modelTokens

type modelTokens struct {
	provider, model string
	counts          map[string]int64
}

const (
	// maxPendingCalls is far more model calls than one step has in flight.
	maxPendingCalls = 64
	maxCallIDBytes  = 64
)

// pendingCall is a model call that was sent and has not ended.
type pendingCall struct {
	epoch           event.Epoch
	provider, model string
}

// addModelCall applies a record of a model call.
func (s *step) addModelCall(f fields, epoch event.Epoch) {
	id := cut(f.text("modelCall"), maxCallIDBytes)
	if f["usage"] != nil {
		// A free call, such as one that got an HTTP error, has no entry. Its step still names the model.
		entries := scan.Elements(f["usage"])
		if _, hasEntry := entries.Next(); !hasEntry && s.pendingCalls[id].model != "" {
			s.tokens.of(s.pendingCalls[id].provider, s.pendingCalls[id].model)
		}
		delete(s.pendingCalls, id)
		s.TokensIncomplete = s.TokensIncomplete || string(f["partial"]) == "true" || spending.LacksTokens(f["usage"])
		s.addTokens(f)
		return
	}
	if s.pendingCalls == nil {
		s.pendingCalls = make(map[string]pendingCall)
	}
	if len(s.pendingCalls) < maxPendingCalls {
		entries := scan.Elements(f["pending"])
		entry, _ := entries.Next()
		s.pendingCalls[id] = pendingCall{epoch, nameIn(entry, "provider"), nameIn(entry, "model")}
	}
}

// hasLostCall reports whether the host of a pending call can no longer report its end.
func (s *step) hasLostCall(run *event.Run) bool {
	for _, call := range s.pendingCalls { // in any order
		if run.Ended || call.epoch < run.Epoch {
			return true
		}
	}
	return false
}

// addTokens adds the tokens of a model call or an attempt. f has the fields of its record, and the tokens are in "usage". Older client
// libraries write tokens only into the list "notes", as objects with their own "usage". That list also has the notes of the inner
// steps. So notes count only for the innermost step that has some, and no token counts twice.
func (s *step) addTokens(f fields) {
	hasUsageNote := false
	notes := scan.Elements(f["notes"])
	for note, ok := notes.Next(); ok; note, ok = notes.Next() {
		if usage := scan.Field(note, "usage"); scan.IsObject(usage) {
			hasUsageNote = true
			if f["usage"] == nil && !s.innerHasUsageNotes {
				s.tokens.add(usage)
			}
		}
	}
	for outer := s.parent; hasUsageNote && outer != nil; outer = outer.parent {
		outer.innerHasUsageNotes = true
	}
	list := scan.Elements(f["usage"])
	for usage, ok := list.Next(); ok; usage, ok = list.Next() {
		if scan.IsObject(usage) {
			s.tokens.add(usage)
		}
	}
}

// add adds one usage object to the sum of its model.
func (t *tokens) add(usage []byte) {
	counts := t.of(nameIn(usage, "provider"), nameIn(usage, "model"))
	for _, name := range usageFields {
		if value := scan.Field(usage, name); counts != nil && value != nil && !scan.IsNull(value) {
			counts[name] += fields{name: value}.number(name) // parsed like a number in a step record
		}
	}
}

// of returns the counts of a model, and adds the model if it is new. To limit the size, it returns nil beyond maxModels.
func (t *tokens) of(provider, model string) map[string]int64 {
	at := slices.IndexFunc(*t, func(m modelTokens) bool { return m.provider == provider && m.model == model })
	if at < 0 && len(*t) == maxModels {
		return nil
	}
	if at < 0 {
		at, *t = len(*t), append(*t, modelTokens{provider, model, map[string]int64{}})
	}
	return (*t)[at].counts
}

// nameIn returns the shortened provider or model of a usage object.
func nameIn(usage []byte, field string) string { return cut(textOf(scan.Field(usage, field)), 256) }

// list returns the sums in the form of AG-UI's usage.
func (t tokens) list() (list []json.RawMessage) {
	for _, m := range t {
		usage := map[string]any{}
		for name, text := range map[string]string{"provider": m.provider, "model": m.model} {
			if text != "" {
				usage[name] = text
			}
		}
		for name, n := range m.counts {
			usage[name] = n
		}
		raw, _ := json.Marshal(usage) // cannot fail for texts and numbers
		list = append(list, raw)
	}
	return list
}

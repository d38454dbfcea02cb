package projection

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/modelcall"
	"github.com/runlog/runlog/projection/internal/chat"
)

// AddTokens adds two numbers of tokens. The sum stops at the largest number that JSON readers can represent exactly.
func AddTokens(a, b uint64) uint64 { return min(a+b, modelcall.MaxCount) }

// AddUsage adds the tokens of u to sum.
func AddUsage(sum *event.ModelUsage, u event.ModelUsage) {
	sum.InputTokens, sum.OutputTokens = AddTokens(sum.InputTokens, u.InputTokens), AddTokens(sum.OutputTokens, u.OutputTokens)
	sum.CachedInputTokens = AddTokens(sum.CachedInputTokens, u.CachedInputTokens)
	sum.CacheWriteInputTokens = AddTokens(sum.CacheWriteInputTokens, u.CacheWriteInputTokens)
	sum.TokensIncomplete = sum.TokensIncomplete || u.TokensIncomplete
}

// modelKey names a row of usage.
type modelKey struct {
	provider, model string
	isRest          bool
}

func modelKeyOf(u *event.ModelUsage) modelKey { return modelKey{u.Provider, u.Model, u.Rest} }

// modelSums adds up tokens by model. The zero value has no rows.
type modelSums struct {
	rows    []event.ModelUsage // in the order of their first tokens
	indexes map[modelKey]int   // in rows
	bytes   int                // the estimated size of rows
}

func (s *modelSums) has(u *event.ModelUsage) bool {
	_, known := s.indexes[modelKeyOf(u)]
	return known
}

func (s *modelSums) add(u event.ModelUsage) {
	key := modelKeyOf(&u)
	if i, known := s.indexes[key]; known {
		AddUsage(&s.rows[i], u)
		return
	}
	put(&s.indexes, key, len(s.rows))
	s.rows = append(s.rows, u)
	s.bytes += chat.Overhead + len(u.Provider) + len(u.Model)
}

// asRest returns the tokens of u without its names.
func asRest(u event.ModelUsage) event.ModelUsage {
	u.Provider, u.Model, u.Rest = "", "", true
	return u
}

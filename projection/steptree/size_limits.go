package steptree

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/runlog/runlog/event"
)

// A run can have any number of steps, and their texts can be large. This file cuts texts and omits old steps, so that a tree
// stays small.

// The limits of a tree.
const (
	maxSteps      = 2000
	maxBytes      = 4 << 20  // of all texts, without the results of tools
	maxAttempts   = 50       // of one step
	maxModels     = 20       // of one step
	maxCalls      = 50       // of one reply
	maxTextBytes  = 2000     // of a result, and of the error of an attempt
	maxStackBytes = 32 << 10 // of a stack, and of the error of a step
	maxReadBytes  = 64 << 20 // of the events with the results of tools. Older tools get no result
)

// cut returns the beginning of a text, as valid UTF-8 in memory of its own.
func cut(text string, limit int) string {
	if len(text) > limit {
		for back := 0; back < utf8.UTFMax-1 && !utf8.RuneStart(text[limit]); back++ {
			limit--
		}
		text = text[:limit]
	}
	return strings.Clone(strings.ToValidUTF8(text, "\uFFFD"))
}

// shortened is [cut] with a mark for what is missing.
func shortened(text string, limit int) string {
	if len(text) > limit {
		return cut(text, limit) + "…"
	}
	return cut(text, limit)
}

// size estimates the bytes of a step's texts. Two parts have a fixed estimate: the token counts of each model, and the fields
// of an attempt besides its error.
func (s *step) size() int {
	n := len(s.Name) + len(s.Label) + len(s.Parent) + len(s.ToolCallID) + len(s.Error) + len(s.Stack) + len(s.tokens)*maxUsageBytes
	n += len(s.pendingCalls) * (maxCallIDBytes + maxUsageBytes)
	if s.Result != nil {
		n += len(*s.Result)
	}
	n += len(s.Told) // only the key of a model call's instructions
	if s.Answer != nil {
		n += len(s.Answer.Text)
		for _, c := range s.Answer.Calls {
			n += len(c.Name) + len(c.Arguments)
		}
	}
	for _, a := range s.Attempts {
		n += len(a.Error) + 100
	}
	return n
}

// shrink leaves out old steps until the tree is within its limits. Those that have finished go first, because a reader looks
// for the others. A step stays as long as a step inside it does.
func (b *Builder) shrink() {
	for _, onlyFinished := range []bool{true, false} {
		for _, s := range b.steps {
			// Remove a step without inner steps, and then each step around it that has become empty. A step that is already removed is
			// no longer in b.named.
			for ; s != nil && b.tooLarge() && b.named[s.Name] == s && s.children == 0; s = s.parent {
				if onlyFinished && s.Status != event.StepFinished {
					break
				}
				b.remove(s)
			}
		}
	}
	b.steps = slices.DeleteFunc(b.steps, func(s *step) bool { return b.named[s.Name] != s })
}

func (b *Builder) tooLarge() bool { return len(b.named) > maxSteps || b.bytes > maxBytes }

func (b *Builder) remove(s *step) {
	delete(b.named, s.Name)
	b.omitted, b.bytes = b.omitted+1, b.bytes-s.size()
	if s.parent != nil {
		s.parent.children--
	}
}

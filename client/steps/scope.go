package steps

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
)

var errNoScope = errors.New("steps: the context must descend from the one that Run gives to the agent")

// scope is the agent itself, or one attempt of a step. It numbers the names of the steps directly inside it.
type scope struct {
	execution *execution
	parent    *scope // nil for the agent
	prefix    string // of the names

	mu    sync.Mutex
	uses  map[string]int
	notes []note
}

type scopeKey struct{}

func (s *scope) enter(ctx context.Context) context.Context {
	return context.WithValue(ctx, scopeKey{}, s)
}

func scopeOf(ctx context.Context) (*scope, error) {
	if s, ok := ctx.Value(scopeKey{}).(*scope); ok {
		return s, nil
	}
	return nil, errNoScope
}

var escaper = strings.NewReplacer("%", "%25", "/", "%2F", "#", "%23")

// number returns the name of the next step with a user's name, such as "outer#1/inner#2".
func (s *scope) number(name string) string {
	name = escaper.Replace(validText(name))
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.uses == nil {
		s.uses = map[string]int{}
	}
	s.uses[name]++
	return s.prefix + name + "#" + strconv.Itoa(s.uses[name])
}

// note adds notes to this scope and to those around it.
func (s *scope) note(notes ...note) {
	for ; s != nil; s = s.parent {
		s.mu.Lock()
		s.notes = append(s.notes, notes...)
		s.mu.Unlock()
	}
}

func (s *scope) noted() []note {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.notes)
}

// validText returns a text that JSON does not change, so that the next host reads the same.
func validText(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

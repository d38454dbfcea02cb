package raftlog

import (
	"context"
	"errors"
	"testing"
)

type fixedPermit struct{ err error }

func (p fixedPermit) MayWrite(context.Context) error { return p.err }

// A proposal that has waited is sent only if it has no permit, or if its permit allows the write.
func TestPermitRejectsAfterUnknownOutcome(t *testing.T) {
	t.Parallel()
	revoked := errors.New("revoked")
	with := func(v any) context.Context { return context.WithValue(t.Context(), Resent{}, v) }
	for name, c := range map[string]struct {
		ctx  context.Context
		want error
	}{
		"none":         {t.Context(), nil},
		"allows":       {WithPermit(t.Context(), fixedPermit{}), nil},
		"forbids":      {WithPermit(t.Context(), fixedPermit{revoked}), revoked},
		"nil":          {WithPermit(t.Context(), nil), errBadPermit},
		"function":     {with(func(context.Context) error { return revoked }), revoked},
		"nil function": {with((func(context.Context) error)(nil)), errBadPermit},
		"wrong type":   {with(func() error { return revoked }), errBadPermit},
	} {
		p := proposal{waited: true}
		if err := p.mayResend(c.ctx); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
		p.unknownOutcome = errNoResponse // an earlier attempt may have been written
		if err := p.mayResend(c.ctx); !errors.Is(err, c.want) || errors.Is(err, ErrOutcomeUnknown) != (c.want != nil) {
			t.Errorf("%s after an attempt without an answer: got %v", name, err)
		}
	}
}

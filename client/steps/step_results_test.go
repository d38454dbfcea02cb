package steps_test

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

func TestAResultKeepsItsIntegers(t *testing.T) {
	type page struct {
		Rows  []map[string]any
		Next  *any
		Exact json.Number
	}
	given := page{Next: new(any(int64(-1<<53 - 1))), Exact: "1", Rows: []map[string]any{{
		"id": int64(1<<53 + 1), "round": int64(1 << 60), "unsigned": []any{uint64(12345678901234567890)},
		"huge": json.Number("123456789012345678901234567890"), "small": 7.0, "fraction": 0.1234567890123456, "float": 1e18, "large float": 1.5e20,
	}}}
	onStage(t, func(s *stage) {
		agent := func(ctx context.Context) error {
			if got := must(steps.Do(ctx, "page", returning(given, nil))); !reflect.DeepEqual(got, given) {
				s.Errorf("got %#v", got)
			}
			call(ctx, "c")
			if got := must(steps.Tool(ctx, "c", returning[any](math.MaxInt64, nil))); got != int64(math.MaxInt64) {
				s.Errorf("the tool has returned %#v", got)
			}
			return nil
		}
		s.host(event.ErrFenced, func(ctx context.Context) error { return errors.Join(agent(ctx), s.replace(ctx)) })
		s.host(nil, agent)
	})
}

type panicsInJSON struct{}

func (panicsInJSON) MarshalJSON() ([]byte, error) { panic("no JSON") }

func TestAResultThatCannotBeStoredHasOneEffect(t *testing.T) {
	onStage(t, func(s *stage) {
		effects, attempts := 0, 0
		send := func(result any) func(context.Context, *steps.Step) (any, error) {
			return steps.WithRetry(steps.Retry{Attempts: 3}, func(context.Context, *steps.Step) (any, error) { effects++; return result, nil })
		}
		agent := func(ctx context.Context) error {
			return second(steps.Do(ctx, "outer", steps.WithRetry(steps.Retry{Attempts: 5, Delay: time.Millisecond}, func(ctx context.Context, _ *steps.Step) (any, error) {
				_, _ = steps.Do(ctx, "caught", send(panicsInJSON{}))
				if attempts++; attempts == 1 {
					return nil, errors.New("try again")
				}
				return steps.Do(ctx, "send", send(math.NaN()))
			})))
		}
		s.host(steps.ErrResultNotStored, agent)
		for _, retry := range []func(*client.Client, context.Context, event.RunID) (client.CreatedRun, error){(*client.Client).Retry, (*client.Client).ForceRetry} {
			s.run = must(retry(s.client, s.Context(), s.run)).RunID
			s.host(steps.ErrResultNotStored, agent)
		}
		if effects != 2 || attempts != 4 {
			s.Errorf("two steps had %d effects in %d attempts of the step around them", effects, attempts)
		}
	})
}

func TestAStepFailsIfItsResultWouldLoseAValue(t *testing.T) {
	type quote struct {
		Item  string
		euros int
		Note  string `json:"-"`
		tags  []string
	}
	type dated struct {
		time.Time
		Label string
	}
	type order struct {
		Quotes map[string][]*quote
		Extra  any
	}
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			for _, c := range []struct {
				result any
				lost   string
			}{
				{quote{Item: "tea", euros: 3}, "result.euros"},
				{&quote{Note: "fragile"}, "result.Note"},
				{order{Quotes: map[string][]*quote{"a": {nil, {euros: 3}}}}, "result.Quotes[][].euros"},
				{order{Extra: map[string]any{"err": errors.New("no stock")}}, "result.Extra[].s"},
				{quote{Item: "tea", tags: []string{}}, ""},
				{order{Extra: []any{time.Now(), big.NewInt(7), netip.IPv6Loopback(), 1, nil}}, ""},
			} {
				_, err := steps.Do(ctx, "give", returning(c.result, nil))
				if errors.Is(err, steps.ErrResultNotStored) != (c.lost != "") || err != nil && !strings.Contains(err.Error(), c.lost+". ") {
					s.Errorf("%#v: got %v, want the loss of %q", c.result, err, c.lost)
				}
			}
			if _, err := steps.Do(ctx, "dated", returning(dated{time.Now(), "due"}, nil)); !errors.Is(err, steps.ErrResultNotStored) {
				s.Errorf("an embedded time.Time has hidden a field: %v", err)
			}
			return errors.Join(second(steps.Do(ctx, "time", returning(time.Now(), nil))), second(steps.Do(ctx, "big", returning(big.NewInt(7), nil))))
		})
	})
}

func TestResultFailsIfTheHostHasDroppedIt(t *testing.T) {
	onStage(t, func(s *stage) {
		host := s.serve(steps.Host{Agent: "a"}, func(ctx context.Context, run event.Run) error {
			switch run.RunID {
			case "nothing":
				return steps.Return(ctx, nil)
			case "parent":
				return steps.Return(ctx, must(steps.Call[string](ctx, "child", steps.Child{Agent: "a"})))
			}
			return steps.Return(ctx, "private")
		})
		defer s.close(host)
		for id, want := range map[event.RunID]error{"nothing": nil, "value": client.ErrResultDropped, "parent": client.ErrResultDropped} {
			s.create(id, client.NewRun{Agent: "a"})
			if got, err := s.client.Result(s.Context(), id); got != nil || !errors.Is(err, want) {
				s.Errorf("%s: got %s and %v", id, got, err)
			}
		}
	})
}

func TestAStepReturnsAChangedInput(t *testing.T) {
	const received = `{"state":12345678901234567890,"messages":[{"id":"m","name":"Ana","content":[{"type":"text","text":"4242"}]}]}`
	onStage(t, func(s *stage) {
		s.host(nil, func(ctx context.Context) error {
			var in steps.Input
			if err := json.Unmarshal([]byte(received), &in); err != nil {
				return err
			}
			in.Messages[0].Content = []byte(`[{"type":"text","text":"*"}]`)
			got, err := steps.Do(ctx, "redact", returning(in, nil))
			s.wantLines([]string{string(got.Raw)}, strings.Replace(received, "4242", "*", 1))
			return err
		})
	})
}

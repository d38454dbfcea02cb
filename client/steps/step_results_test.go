package steps_test

import (
	"context"
	"encoding/json"
	"errors"
	"math"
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

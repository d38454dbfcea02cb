package steps_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// A backend starts jobs and edits in one thread, behind a proxy that replaces headers. Each asks for a refund with its own amount.
// Staff decide in tabs of any age. Each payment needs a clear yes from a person who saw exactly its amount.
func TestEachEffectHadAClearYes(t *testing.T) {
	for _, seed := range tier.Seeds(4, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onStage(t, func(s *stage) {
				s.intercept.Store(new(replaceHeaders))
				shop := &refundShop{stage: s, chance: rand.New(rand.NewPCG(seed, 0)), reusesIDs: seed%2 == 1}
				for range 30 {
					if len(shop.tabs) < 2 || shop.chance.IntN(3) == 0 {
						shop.startJobOrEdit()
					} else {
						shop.decide(shop.tabs[len(shop.tabs)-1-shop.chance.IntN(min(len(shop.tabs), 4))])
					}
				}
			})
		})
	}
}

func replaceHeaders(r *http.Request, send sender) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("User-Agent", "proxy")
	return send(r)
}

// tab is a request for a refund as a person has seen it, and what has become of it.
type tab struct {
	interruptID  string
	askedBy      event.RunID
	euros        int
	isClosed     bool // it is decided, or a later interrupt has taken its id
	isEditedAway bool
	isPaid       bool
}

// refundShop plays the backend, the host and the staff of one thread.
type refundShop struct {
	*stage
	chance    *rand.Rand
	reusesIDs bool
	tabs      []*tab
	paid      []int
}

func (s *refundShop) startJobOrEdit() {
	raised := &tab{interruptID: "refund", euros: len(s.tabs) + 1}
	if !s.reusesIDs {
		raised.interruptID = fmt.Sprint("refund-", raised.euros)
	}
	// "reject" does not make a job an edit.
	n := client.NewRun{NewBranch: true, OnBusy: []string{"", "reject"}[s.chance.IntN(2)]}
	isEdit := len(s.tabs) > 0 && s.chance.IntN(5) == 0
	if isEdit {
		n.Independent = new(false)
	}
	h := must(s.begin(n, map[string]any{}))
	err := steps.Run(s.Context(), h, func(ctx context.Context) error {
		callID := fmt.Sprint("call-", raised.euros)
		must(steps.Do(ctx, "model", func(_ context.Context, step *steps.Step) (any, error) {
			step.ToolCall(callID, "refund", map[string]int{"euros": raised.euros})
			return nil, nil
		}))
		return steps.Interrupt(ctx, steps.Question{ID: raised.interruptID, ToolCallID: callID, Expects: "approval"})
	})
	if err != nil {
		s.Fatal(err)
	}
	for _, old := range s.tabs {
		old.isClosed = old.isClosed || old.interruptID == raised.interruptID
		old.isEditedAway = old.isEditedAway || isEdit
	}
	raised.askedBy = h.Run().RunID
	s.tabs = append(s.tabs, raised)
	s.Logf("asks %+v, edit: %t", *raised, isEdit)
}

func (s *refundShop) begin(n client.NewRun, input map[string]any) (*client.Handle, error) {
	n.ThreadID, n.Holder, n.Input, n.TakeoverMs = "t", "h", must(json.Marshal(input)), new(int64(60_000))
	return s.client.Start(s.Context(), n)
}

// decide sends a random decision from a tab, and checks what the host pays.
func (s *refundShop) decide(shown *tab) {
	payloads := map[string]string{
		"yes": `{"approved":true}`, "no": `{"approved":false}`, "unclear": `"no"`,
		"edit": fmt.Sprintf(`{"approved":true,"editedArgs":{"euros":%d}}`, shown.euros+1000),
	}
	verbs := append(slices.Sorted(maps.Keys(payloads)), "yes", "yes")
	verb := verbs[s.chance.IntN(len(verbs))]
	decision := map[string]any{"interruptId": shown.interruptID, "status": "resolved", "payload": json.RawMessage(payloads[verb])}
	namesRun := verb != "yes" || s.chance.IntN(3) > 0
	if namesRun {
		decision["metadata"] = map[string]any{event.AskedByKey: shown.askedBy}
	}
	s.paid = nil
	failsLater := s.chance.IntN(4) == 0
	h, err := s.begin(client.NewRun{}, map[string]any{"resume": []any{decision}})
	if err == nil {
		err = steps.Run(s.Context(), h, func(ctx context.Context) error { return s.pay(ctx, failsLater) })
	}
	s.Logf("%s to %+v, names its run: %t. Paid %v, error: %v", verb, *shown, namesRun, s.paid, err)

	var want []int
	// Without the asking run, the node cannot tell which request with a reused id the person saw.
	counts := !shown.isClosed && !shown.isEditedAway && !shown.isPaid && (namesRun || !s.reusesIDs)
	if euros, approves := map[string]int{"yes": shown.euros, "edit": shown.euros + 1000}[verb]; approves && counts {
		want, shown.isPaid = []int{euros}, true
	}
	if !slices.Equal(s.paid, want) {
		s.Fatalf("the host has paid %v, want %v", s.paid, want)
	}
	shown.isClosed = shown.isClosed || err == nil // a failed run reopens its interrupt
}

// pay is the agent of a run with a decision. It runs the approved calls as the guide to approvals does.
func (s *refundShop) pay(ctx context.Context, failsLater bool) error {
	history, err := steps.History(ctx)
	if err != nil {
		return err
	}
	for _, raised := range history.Interrupts {
		callID := gjson.GetBytes(raised.Interrupt, "toolCallId").Str
		hasResult := slices.ContainsFunc(history.Messages, func(m client.Message) bool { return m.ToolCallID == callID })
		if raised.ToolCall == nil || hasResult || gjson.GetBytes(raised.Response, "approved").Type != gjson.True {
			continue
		}
		euros := gjson.GetBytes(raised.Response, "editedArgs.euros")
		if !euros.Exists() {
			euros = gjson.Get(raised.ToolCall.Arguments, "euros")
		}
		must(steps.Tool(ctx, callID, func(context.Context, *steps.Step) (string, error) {
			s.paid = append(s.paid, int(euros.Int()))
			return "paid", nil
		}))
	}
	if failsLater {
		return errors.New("the model is down")
	}
	return nil
}

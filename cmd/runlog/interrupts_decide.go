package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/internal/rawjson"
)

// interruptsDecideCmd is `runlog interrupts decide`. An agent expects the decisions on all interrupts of a run together, so the command
// takes all or none. They say which run has asked and how many earlier decisions the person has seen, so they count for nothing else.
type interruptsDecideCmd struct {
	RunID event.RunID `arg:"" name:"run" help:"The run that has ended with the interrupts."`
	cli.Connection
	Approve  []string      `help:"Approve this interrupt. Name it as the list does: one that has reopened twice is ID@2. Repeat the flags until each open interrupt of the run has a decision." sep:"none" env:"-" file:"-" placeholder:"INTERRUPT"`
	Deny     []string      `help:"Deny this interrupt." sep:"none" env:"-" file:"-" placeholder:"INTERRUPT"`
	Reason   string        `help:"The reason of the denials." env:"-" file:"-" placeholder:"TEXT"`
	Payload  []string      `help:"Resolve this interrupt with any JSON." sep:"none" env:"-" file:"-" placeholder:"INTERRUPT=JSON"`
	Cancel   []string      `help:"Close this interrupt without a payload." sep:"none" env:"-" file:"-" placeholder:"INTERRUPT"`
	Takeover time.Duration `help:"How long the new run waits while no host is alive. Then the interrupts reopen. Default: ${default}." default:"1m" placeholder:"DURATION"`
	Output   string        `short:"o" enum:"text,json" default:"text" help:"text: the id of the new run. json: the run."`
}

// choice is a decision in a flag.
type choice struct {
	name    string          // see [decisionName]
	payload json.RawMessage // nil cancels the interrupt
	// needs is what LangChain's review must allow for each of its calls, or "".
	needs string
}

// resumeEntry is an entry of input.resume.
type resumeEntry struct {
	InterruptID string                `json:"interruptId"`
	Status      event.InterruptStatus `json:"status"`
	Payload     json.RawMessage       `json:"payload,omitempty"`
	Metadata    map[string]any        `json:"metadata"`
}

// Run creates the run with the decisions. Only its id goes to standard output, so that a script can pass it to another command.
func (c *interruptsDecideCmd) Run(ctx context.Context, t *cli.Terminal) error {
	choices, err := c.choices()
	if err != nil {
		return err
	}
	cl, err := c.Connect(ctx, t)
	if err != nil {
		return err
	}
	interrupted, err := cl.Run(ctx, c.RunID, client.View{Read: cli.Latest})
	if err != nil {
		return err
	}
	switch {
	case !interrupted.Ended:
		return errors.New("nothing was decided: the run has not ended, so it has no interrupts yet")
	case interrupted.Status != event.StatusWaiting:
		return fmt.Errorf("nothing was decided: the run has ended without interrupts. Its status is %s", interrupted.Status)
	}
	interrupts, err := interruptsOf(ctx, cl, &interrupted, cli.Latest)
	if err != nil {
		return err
	}
	resume, err := resumeOf(choices, interrupts)
	if err != nil {
		return fmt.Errorf("nothing was decided: %w", err)
	}
	input, err := rawjson.Marshal(map[string]any{"resume": resume})
	if err != nil {
		return err
	}
	run, err := cl.CreateRun(ctx, client.NewRun{ThreadID: interrupted.ThreadID, Input: input, TakeoverMs: new(c.Takeover.Milliseconds())})
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown):
		return fmt.Errorf("%w. You can repeat the command, because only one decision counts", err)
	case err != nil:
		return err
	case c.Output == "json":
		return cli.PrintJSONLine(t.Out, run)
	}
	fmt.Fprintln(t.Out, cli.OneLine(string(run.RunID)))
	if run.Wait != nil {
		fmt.Fprintln(t.Err, "the run", cli.Waits(run.Run))
	}
	return nil
}

// choices checks the flags, and returns their decisions.
func (c *interruptsDecideCmd) choices() (all []choice, err error) {
	switch {
	case len(c.Approve)+len(c.Deny)+len(c.Payload)+len(c.Cancel) == 0:
		return nil, cli.UsageError("give --approve, --deny, --payload or --cancel")
	case c.Reason != "" && len(c.Deny) == 0:
		return nil, cli.UsageError("--reason requires --deny")
	case c.Takeover <= 0:
		return nil, cli.UsageError("--takeover must be positive")
	}
	denial, err := rawjson.Marshal(struct {
		Approved bool   `json:"approved"`
		Reason   string `json:"reason,omitempty"`
	}{Reason: c.Reason})
	if err != nil {
		return nil, err
	}
	for _, name := range c.Approve {
		all = append(all, choice{name, []byte(`{"approved":true}`), "approve"})
	}
	for _, name := range c.Deny {
		all = append(all, choice{name, denial, "reject"})
	}
	for _, name := range c.Cancel {
		all = append(all, choice{name: name})
	}
	for _, flag := range c.Payload {
		name, payload, ok := cutPayload(flag)
		if !ok {
			return nil, cli.UsageError(`--payload must be an interrupt and JSON, such as 'size={"euros":10}'`)
		}
		all = append(all, choice{name: name, payload: payload})
	}
	return all, nil
}

// cutPayload divides NAME=JSON at the first "=" that JSON follows, because both can contain that character.
func cutPayload(flag string) (name string, payload json.RawMessage, ok bool) {
	for at, r := range flag {
		if r == '=' && json.Valid([]byte(flag[at+1:])) {
			return flag[:at], json.RawMessage(flag[at+1:]), true
		}
	}
	return "", nil, false
}

// resumeOf returns the decisions on the interrupts of one run, in their order. It cancels those that have expired.
func resumeOf(choices []choice, raised []event.Interrupt) (resume []resumeEntry, err error) {
	chosen := make(map[string]choice)
	for _, c := range choices {
		i, err := c.find(raised)
		if err == nil {
			err = c.check(i)
		}
		if err != nil {
			return nil, err
		}
		if _, isChosen := chosen[i.InterruptID]; isChosen {
			return nil, fmt.Errorf("%q has two decisions", c.name)
		}
		chosen[i.InterruptID] = c
	}
	var lacking []string
	for _, i := range raised {
		c, isChosen := chosen[i.InterruptID]
		switch {
		case isChosen, i.Status == event.InterruptExpired:
			seen := map[string]any{event.AskedByKey: i.RunID, interrupts.SeenDecisionsKey: len(i.EarlierDecisions)}
			entry := resumeEntry{i.InterruptID, event.InterruptResolved, c.payload, seen}
			if c.payload == nil {
				entry.Status = event.InterruptCancelled
			}
			resume = append(resume, entry)
		case i.Status == event.InterruptPending:
			lacking = append(lacking, decisionName(&i))
		}
	}
	if len(lacking) > 0 {
		return nil, fmt.Errorf("the interrupts of a run are decided together, and these have no decision: %q", lacking)
	}
	return resume, nil
}

// find returns the interrupt that a choice names, however often it has reopened.
func (c choice) find(interrupts []event.Interrupt) (*event.Interrupt, error) {
	withoutCount := strings.TrimSuffix(strings.TrimRight(c.name, "0123456789"), "@")
	at := slices.IndexFunc(interrupts, func(i event.Interrupt) bool { return i.InterruptID == c.name })
	if at < 0 && strings.HasPrefix(c.name, withoutCount+"@") {
		at = slices.IndexFunc(interrupts, func(i event.Interrupt) bool { return i.InterruptID == withoutCount })
	}
	if at < 0 {
		return nil, fmt.Errorf("the run has no interrupt %q. If it had one, a later run has asked again with that id", c.name)
	}
	return &interrupts[at], nil
}

// check returns why the choice must not be sent.
func (c choice) check(i *event.Interrupt) error {
	switch {
	case i.Status == event.InterruptResolved, i.Status == event.InterruptCancelled:
		return fmt.Errorf("%q was already %s", i.InterruptID, describeDecision(i.Verdict, i.Response, i.ByRunID))
	case c.name != decisionName(i) && len(i.EarlierDecisions) > 0:
		return fmt.Errorf("%q has reopened. It was %s. To decide again, name it %q",
			i.InterruptID, describeEarlierDecision(&i.EarlierDecisions[len(i.EarlierDecisions)-1]), decisionName(i))
	case c.name != decisionName(i):
		return fmt.Errorf("%q has not reopened, so its name has no number", i.InterruptID)
	case i.Status == event.InterruptExpired && c.payload != nil:
		return fmt.Errorf("%q has expired, and can only be cancelled", i.InterruptID)
	}
	// The message of LangChain's HumanInTheLoopMiddleware is JSON, and says which decisions each tool allows.
	review := gjson.GetBytes(i.Interrupt, "message").Str
	if c.needs == "" || !gjson.Valid(review) {
		return nil
	}
	for _, config := range gjson.Get(review, "review_configs").Array() {
		if !slices.ContainsFunc(config.Get("allowed_decisions").Array(), func(d gjson.Result) bool { return d.Str == c.needs }) {
			return fmt.Errorf("the tool %q does not allow the decision %s. Use --payload", config.Get("action_name").Str, c.needs)
		}
	}
	return nil
}

package acphost

import (
	"context"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/acphost/translation"
	"github.com/runlog/runlog/event"
)

// Before a host gives a run's input to the agent, it writes the event acp.handed, called the mark. This file reads the mark, from
// which a later host learns whether the agent may have acted on the input.

// markedWithin is how many events are searched for the mark, from the beginning of the run. A later mark is not found.
const markedWithin = 100

// progress says how far a run has come.
type progress struct {
	input            translation.Input
	agentGotInput    bool // the agent has got the input
	agentSentNothing bool // the agent has sent nothing for it
}

func progressOf(ctx context.Context, c *client.Client, run event.Run) (reached progress, err error) {
	page, err := c.Events(ctx, run.RunID, client.EventsQuery{Limit: markedWithin, MinOffset: run.Tail})
	if err != nil || len(page.Records) == 0 {
		return reached, err
	}
	reached.input, _ = translation.InputOf(page.Records[0].Raw) // an input of another form has no prompt
	// agentSentNothing ends up true only if the mark is the last of these events.
	for _, r := range page.Records[1:] {
		reached.agentSentNothing = translation.IsHanded(r.Raw)
		reached.agentGotInput = reached.agentGotInput || reached.agentSentNothing
	}
	return reached, nil
}

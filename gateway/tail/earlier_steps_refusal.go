package tail

import (
	"context"
	"fmt"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/response"
)

// failBeforeSteps ends an open run that would keep the results of an earlier run, although that run can have undone them. Its host
// is asking for these results, and so has begun no step. The node ends the run itself, so that hosts of all languages and releases
// stop alike. The result is the error for that host.
func (api *API) failBeforeSteps(ctx context.Context, run *event.Run, undoneIn event.RunID) error {
	message := fmt.Sprintf("Run %s had the same decision, and failed. After its failure it began another step, which may have undone "+
		"earlier work. Check its steps. If their results still hold, retry this run with force. Otherwise start the work anew.", undoneIn)
	raw := response.AppendString([]byte(`{"type":"RUN_ERROR","code":"`+event.CodeNotRetryable+`","message":`), message)
	end, err := event.ParseEvent(append(raw, '}'))
	if err != nil {
		return err
	}
	res, err := api.Log.Submit(ctx, &command.Append{Run: run.RunID, Epoch: &run.Epoch, Events: []event.Event{end}})
	if err != nil {
		return err
	}
	return &event.RunEnded{TerminalOffset: res.Appended.FirstOffset}
}

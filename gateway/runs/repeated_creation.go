package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/rawjson"
)

// A creation with a known Idempotency-Key gets the first run. That is right only if it asks for the same work. Otherwise its
// caller would believe that work has begun which nobody does.
//
// Such a command changes nothing, so the comparison can follow it, and need not be a rule of Apply. It reads the stored input.
// So a first creation pays nothing for it, and it also holds for the runs of older releases.

// checkRepeated returns an [event.KeyConflict] if cmd has another input or names another agent than the run of res.
func (api *API) checkRepeated(ctx context.Context, cmd *command.CreateRun, res command.Result) error {
	if cmd.Started == nil {
		return nil
	}
	conflict := &event.KeyConflict{RunID: res.Run.RunID}
	if cmd.Agent != "" && cmd.Agent != res.Run.Agent {
		return conflict
	}
	if err := api.State.Reach(ctx, res.Index); err != nil {
		return err
	}
	page, err := api.Reader.Records(ctx, res.Run.RunID, 0, 1, 1)
	if err != nil {
		return err
	}
	if len(page.Records) == 0 || !equalInputs(inputOf(page.Records[0].Raw), inputOf(cmd.Started.Raw)) {
		return conflict
	}
	return nil
}

// inputOf returns the fields of the input in a RUN_STARTED.
func inputOf(started []byte) map[string]json.RawMessage {
	return fieldsOf([]byte(gjson.GetBytes(started, "input").Raw))
}

// fieldsOf returns the fields of a JSON object, or nil for any other text.
func fieldsOf(object []byte) (fields map[string]json.RawMessage) {
	_ = json.Unmarshal(object, &fields)
	return fields
}

// equalInputs compares two inputs as JSON values, but not what a chat builds anew when it sends a message again. These are the ids
// and the metadata of the messages, and the interrupts that they cancel, which the first request has closed.
func equalInputs(a, b map[string]json.RawMessage) bool {
	var messagesOfA, messagesOfB []json.RawMessage
	if json.Unmarshal(a["messages"], &messagesOfA) != nil || json.Unmarshal(b["messages"], &messagesOfB) != nil || len(messagesOfA) == 0 {
		return equalFields(a, b)
	}
	return slices.EqualFunc(messagesOfA, messagesOfB, equalMessages) &&
		rawjson.Equal(resolvedIn(a["resume"]), resolvedIn(b["resume"])) &&
		equalFields(a, b, "messages", "resume")
}

// resolvedIn returns the list of the decisions in a resume that are no cancellations.
func resolvedIn(resume []byte) []byte {
	return []byte(cmp.Or(gjson.GetBytes(resume, `#(status!="cancelled")#`).Raw, "[]"))
}

func equalMessages(a, b json.RawMessage) bool {
	fieldsOfA, fieldsOfB := fieldsOf(a), fieldsOf(b)
	if fieldsOfA == nil || fieldsOfB == nil {
		return rawjson.Equal(a, b)
	}
	return equalFields(fieldsOfA, fieldsOfB, "id", "metadata")
}

// equalFields compares two objects without some of their fields, which it deletes.
func equalFields(a, b map[string]json.RawMessage, ignored ...string) bool {
	for _, name := range ignored {
		delete(a, name)
		delete(b, name)
	}
	return maps.EqualFunc(a, b, func(x, y json.RawMessage) bool { return rawjson.Equal(x, y) })
}

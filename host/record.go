package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/host/jsonrpc"
	"github.com/runlog/runlog/internal/rawjson"
)

// record has what is needed to create a session again. It is in the metadata of the session's first run,
// <thread>.0, under "acp".
type record struct {
	Agent string `json:"agent"`
	// Host is the host whose agent has the session on its disk.
	Host event.HolderID `json:"host"`
	// Native is the agent's own id for the session.
	Native string `json:"native"`
	// Params are the parameters of session/new.
	Params json.RawMessage `json:"params"`
	// Untold means that the agent does not know the conversation before its current session.
	Untold bool `json:"untold,omitempty"`
	// Settings are the later settings of the client, such as a mode, by method and option. A new session gets
	// them again.
	Settings map[string]setting `json:"settings,omitempty"`
}

// setting is a request that changed a setting of the session.
type setting struct {
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
}

func recordRun(thread event.ThreadID) event.RunID { return event.RunID(thread) + ".0" }

// abandonedMs is how long the first run of a session stays open if the host dies while it creates the session.
const abandonedMs = 60_000

// create creates the thread of a new session.
func (r record) create(ctx context.Context, c *client.Client, thread event.ThreadID) error {
	window, keep := int64(abandonedMs), event.RetainForever
	id := recordRun(thread)
	_, err := c.CreateRun(ctx, client.NewRun{RunID: id, ThreadID: thread, Metadata: r.metadata(), TakeoverMs: &window, RetainMs: &keep})
	if err != nil {
		return err
	}
	end, err := rawjson.Marshal(map[string]any{"type": "RUN_FINISHED", "threadId": thread, "runId": id})
	if err != nil {
		return err
	}
	tail := event.Offset(1)
	_, err = c.Append(ctx, event.Batch{Run: id, Expect: &tail, Events: []event.Event{{Raw: end}}})
	return err
}

func (r record) metadata() json.RawMessage {
	raw, err := rawjson.Marshal(map[string]record{"acp": r})
	if err != nil {
		panic(err) // it contains only strings and JSON that was read before
	}
	return raw
}

// errNoSession is the answer to a request for a session that does not exist.
var errNoSession = &jsonrpc.Error{Code: jsonrpc.CodeInvalidParams, Message: "there is no such session"}

// loadRecord reads a session's record.
func loadRecord(ctx context.Context, c *client.Client, thread event.ThreadID, fresh client.Read) (record, error) {
	run, err := c.Run(ctx, recordRun(thread), client.View{Read: fresh})
	if errors.Is(err, event.ErrRunNotFound) || errors.Is(err, event.ErrRunDeleted) {
		return record{}, errNoSession
	}
	if err != nil {
		return record{}, err
	}
	var metadata struct {
		ACP record `json:"acp"`
	}
	if err := json.Unmarshal(run.Metadata, &metadata); err != nil {
		return record{}, fmt.Errorf("session %s: %w", thread, err)
	}
	return metadata.ACP, nil
}

// patchRecord changes members of a session's record. It is safe to repeat, because only the session's host
// writes the record.
func patchRecord(ctx context.Context, c *client.Client, thread event.ThreadID, members map[string]any) error {
	raw, err := rawjson.Marshal(map[string]any{"acp": members})
	if err != nil {
		return err
	}
	for {
		_, err := c.PatchRun(ctx, recordRun(thread), raw)
		if !errors.Is(err, client.ErrOutcomeUnknown) || ctx.Err() != nil {
			return err
		}
	}
}

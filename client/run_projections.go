package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/runlog/runlog/client/internal/jsonmerge"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file reads what a node computes from the events of a run: its transcript, the transcript of its branch, its tool
// calls and its shared state.

// Transcript is a run's events as a list of AG-UI messages.
type Transcript struct {
	RunID    event.RunID    `json:"runId"`
	ThreadID event.ThreadID `json:"threadId"`
	Offset   event.Offset   `json:"offset"` // number of events that the transcript includes
	Messages []Message      `json:"messages"`
}

// Message is an AG-UI message. It has the most important fields, and Raw with the whole message.
// A changed field does not change Raw, but it is part of the message's JSON.
type Message struct {
	ID         string          `json:"id"`
	Role       string          `json:"role"`
	Content    json.RawMessage `json:"content"` // a string, an array of parts, an object, or absent
	ToolCalls  []MessageCall   `json:"toolCalls"`
	ToolCallID string          `json:"toolCallId"` // of role "tool"
	Raw        json.RawMessage `json:"-"`

	// received is the JSON that was decoded. MarshalJSON compares with it, to find the fields that the program has changed.
	received string
}

// MessageCall is a tool call as an assistant message carries it.
type MessageCall struct {
	ID       string `json:"id"`
	Function struct {
		Name      string `json:"name"`
		Arguments string `json:"arguments"`
	} `json:"function"`
}

// MarshalJSON adds the type that AG-UI requires.
func (c MessageCall) MarshalJSON() ([]byte, error) {
	return rawjson.Marshal(map[string]any{"id": c.ID, "type": "function", "function": c.Function})
}

// UnmarshalJSON keeps the message's own bytes in Raw.
func (m *Message) UnmarshalJSON(b []byte) error {
	type plain Message
	*m = Message{Raw: slices.Clone(b), received: string(b)}
	return json.Unmarshal(b, (*plain)(m))
}

// MarshalJSON returns Raw with the changes of the other fields. An unchanged message keeps its bytes, and so do the JSON
// fields that the struct lacks, such as metadata. To drop those, set Raw to nil.
func (m Message) MarshalJSON() ([]byte, error) {
	type plain Message
	return jsonmerge.Marshal(plain(m), m.Raw, m.received)
}

// Text returns the text of the content: a string as it is, or the joined text parts of an array. For other
// content it returns an empty string.
func (m Message) Text() string { return contentText(m.Content) }

func contentText(content json.RawMessage) string {
	var s string
	if json.Unmarshal(content, &s) == nil {
		return s
	}
	var parts []struct {
		Type string `json:"type"`
		Text string `json:"text"`
	}
	if json.Unmarshal(content, &parts) != nil {
		return ""
	}
	var b strings.Builder
	for _, p := range parts {
		if p.Type == "text" {
			b.WriteString(p.Text)
		}
	}
	return b.String()
}

// Transcript reads a run's transcript.
func (c *Client) Transcript(ctx context.Context, id event.RunID, v View) (Transcript, error) {
	var t Transcript
	if err := c.get(ctx, runPath(id, "/transcript"), v.query(), &t); err != nil {
		return Transcript{}, fmt.Errorf("transcript of run %s: %w", id, err)
	}
	return t, nil
}

// Branch is the transcript of a run and of the runs that it follows. A run follows its parent. A run without a
// parent follows the run before it in its thread.
type Branch struct {
	Transcript
	RunIDs       []event.RunID `json:"runIds"`       // oldest first
	MissingRunID event.RunID   `json:"missingRunId"` // a parent that no longer exists, or empty
}

// Branch reads the branch that ends with a run. v.At applies to this run. The credential needs the verb read on the
// thread.
func (c *Client) Branch(ctx context.Context, id event.RunID, v View) (Branch, error) {
	q := v.query()
	q.Set("scope", "branch")
	var b Branch
	if err := c.get(ctx, runPath(id, "/transcript"), q, &b); err != nil {
		return Branch{}, fmt.Errorf("branch of run %s: %w", id, err)
	}
	return b, nil
}

// PageQuery selects turns of a branch. A turn is a message of the user and all messages up to the next one.
type PageQuery struct {
	Turns  int    // the number of newest turns, at least 1
	Before string // NextCursor of the page before; empty for the first page
	View
}

// BranchPage is a [Branch] with only some turns.
type BranchPage struct {
	Branch
	NextCursor string `json:"nextCursor"` // for the older turns; empty on the last page
}

// BranchPage reads a branch backwards, one page for each call.
func (c *Client) BranchPage(ctx context.Context, id event.RunID, q PageQuery) (BranchPage, error) {
	v := q.View.query()
	v.Set("scope", "branch")
	v.Set("turns", strconv.Itoa(q.Turns))
	setText(v, "before", q.Before)
	var page BranchPage
	if err := c.get(ctx, runPath(id, "/transcript"), v, &page); err != nil {
		return BranchPage{}, fmt.Errorf("branch of run %s: %w", id, err)
	}
	return page, nil
}

// ToolHistory is the tool calls of a run, in the order in which they started.
type ToolHistory struct {
	RunID     event.RunID  `json:"runId"`
	Offset    event.Offset `json:"offset"`
	ToolCalls []ToolCall   `json:"toolCalls"`
	// RelatedCalls are the calls that the run shares with other runs, as after an approval. They include what later runs have done,
	// unless [View.At] is set. The list needs [View.Related] and the verb read on the thread.
	RelatedCalls []ToolCall `json:"relatedCalls,omitempty"`
}

// CallStatus is the status of a tool call.
type CallStatus string

// The statuses of a tool call.
const (
	CallStreaming   CallStatus = "streaming"   // its arguments are being streamed
	CallCalled      CallStatus = "called"      // its arguments are complete
	CallCompleted   CallStatus = "completed"   // it has a result
	CallInterrupted CallStatus = "interrupted" // the cluster closed it
	CallPending     CallStatus = "pending"     // the run has ended and waits for a result from the client
)

// ToolCall is one tool call. The offset and the time of its end, and those of its result, are absent until that has happened.
type ToolCall struct {
	ToolCallID      string          `json:"toolCallId"`
	RunID           event.RunID     `json:"runId,omitempty"` // of the run that has made it; only with a [View.Scope], or if it is related
	Name            string          `json:"name"`
	Arguments       string          `json:"arguments"`
	Status          CallStatus      `json:"status"`
	Failed          bool            `json:"failed,omitempty"` // its result reports an error
	ParentMessageID string          `json:"parentMessageId,omitempty"`
	SubagentRunID   string          `json:"subagentRunId,omitempty"`
	StartedOffset   event.Offset    `json:"startedOffset"`
	StartedAt       event.Time      `json:"startedAt"`
	EndedOffset     *event.Offset   `json:"endedOffset,omitempty"`
	EndedAt         *event.Time     `json:"endedAt,omitempty"`
	ResultOffset    *event.Offset   `json:"resultOffset,omitempty"`
	ResultAt        *event.Time     `json:"resultAt,omitempty"`
	ResultRunID     event.RunID     `json:"resultRunId,omitempty"` // set if a later run has given the result
	ResultMessageID string          `json:"resultMessageId,omitempty"`
	Result          json.RawMessage `json:"result,omitempty"` // a string or an array of parts
	// TookMs is how long the step of the tool has run. It is nil if no step has measured that.
	TookMs *int64 `json:"tookMs,omitempty"`
	// RecordedMs is the time from the start to the result, according to the timestamps of these two events. It is nil
	// if one of them has none. It is the duration of a call in an imported run.
	RecordedMs *int64 `json:"recordedMs,omitempty"`
	// Outcome says what has become of the call, within the scope and the offset of the read. It is empty if the node is older.
	Outcome event.CallOutcome `json:"outcome,omitempty"`
	// OwnCallID is set in [ToolHistory.RelatedCalls] if the run has streamed the call. It is the call's id in ToolCalls.
	OwnCallID string `json:"ownCallId,omitempty"`
}

// ResultText returns the text of the result, like [Message.Text].
func (t ToolCall) ResultText() string { return contentText(t.Result) }

// Tools reads a run's tool calls. After an approval, a call has its result in a later run. [View.Related],
// [event.ScopeBranch] and [event.ScopeThread] show both together.
func (c *Client) Tools(ctx context.Context, id event.RunID, v View) (ToolHistory, error) {
	q := v.scopedQuery()
	if v.Related {
		q.Set("related", "true")
	}
	var h ToolHistory
	if err := c.get(ctx, runPath(id, "/tools"), q, &h); err != nil {
		return ToolHistory{}, fmt.Errorf("tool calls of run %s: %w", id, err)
	}
	return h, nil
}

// State is AG-UI's shared state, computed from a run's snapshots and deltas.
type State struct {
	Offset event.Offset    `json:"offset"`
	State  json.RawMessage `json:"state"`
	// MissingRunID is set if the branch follows a run that its thread does not have.
	MissingRunID event.RunID `json:"missingRunId,omitempty"`
	// DeletedRuns counts the deleted runs that the branch passes, because no run names them as its parent. The state can lack what
	// they have set.
	DeletedRuns uint64 `json:"deletedRuns,omitempty"`
}

// State reads a run's shared state. By default, it is the state that the frontend has. With [event.ScopeRun], it begins as {}, and
// lacks what earlier runs have set.
func (c *Client) State(ctx context.Context, id event.RunID, v View) (State, error) {
	var s State
	if err := c.get(ctx, runPath(id, "/state"), v.scopedQuery(), &s); err != nil {
		return State{}, fmt.Errorf("state of run %s: %w", id, err)
	}
	return s, nil
}

func (v View) scopedQuery() url.Values {
	q := v.query()
	switch v.Scope {
	case event.ScopeRun:
		q.Set("scope", "run")
	case event.ScopeBranch:
		q.Set("scope", "branch")
	case event.ScopeThread:
		q.Set("scope", "thread")
	}
	return q
}

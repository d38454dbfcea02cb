package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/rawjson"
)

// This file reads, lists, patches and deletes threads. It also reads a thread's envelope: its transcript, shortened for
// a new run.

// Thread is the state of a thread at one moment: its messages, its runs and its open interrupts. An unknown
// thread is returned as an empty one.
//
// A skipped run is a queued one that has ended before its turn, for example by a cancel.
//
// Invariant: [Client.ThreadTail] from Cursor returns exactly the events that are not yet included in Thread.
type Thread struct {
	ThreadID        event.ThreadID
	Cursor          event.ThreadCursor
	Messages        []Message
	MessagesOmitted int         // number of older messages that were left out
	ActiveRun       *event.Run  // the newest open run that is not queued, or nil
	Queued          []QueuedRun // oldest first. Their messages are not in Messages yet
	Runs            []event.Run // newest first, also the queued and the skipped ones
	Interrupts      []event.Interrupt
	NextCursor      string          // for the page of older runs; empty on the last page
	Metadata        json.RawMessage // a JSON object, or nil; see [Client.PatchThread]
	MissingRunID    event.RunID     // with [ThreadQuery.Head]: the run that is missing in its chain of parents, if any
}

// QueuedRun is a run that waits until the older runs of its thread have ended.
type QueuedRun struct {
	event.Run
	Messages []Message `json:"messages"` // of its input
}

// UnmarshalJSON decodes the server's response.
func (t *Thread) UnmarshalJSON(b []byte) error {
	type plain Thread
	// plain has no methods, so decoding does not recurse. The outer Cursor hides that of the thread, to get it as text.
	v := struct {
		*plain
		Cursor string
	}{plain: (*plain)(t)}
	if err := json.Unmarshal(b, &v); err != nil {
		return err
	}
	var err error
	t.Cursor, err = event.ParseThreadCursor(v.Cursor)
	return err
}

// ThreadQuery selects the parts of a thread to read.
type ThreadQuery struct {
	Head   event.RunID // only this run and its chain of parents; empty: all runs
	Limit  int         // number of runs; 0: the server's default
	Before string      // NextCursor of the page before
	// Messages is the number of newest messages to return. nil means all.
	Messages *int
	Read
}

// threads has the calls about threads.
type threads struct{ *servers }

func threadPath(id event.ThreadID, below string) string {
	return "/v1/threads/" + url.PathEscape(string(id)) + below
}

// Thread reads a thread. If Head is not a run of this thread, the error is [event.ErrRunNotFound] or
// [event.ErrRunDeleted].
func (c *threads) Thread(ctx context.Context, id event.ThreadID, q ThreadQuery) (Thread, error) {
	v := q.Read.query()
	setText(v, "head", string(q.Head))
	setText(v, "before", q.Before)
	if q.Limit > 0 {
		v.Set("limit", strconv.Itoa(q.Limit))
	}
	if q.Messages != nil {
		v.Set("messages", strconv.Itoa(*q.Messages))
	}
	var t Thread
	if err := c.get(ctx, threadPath(id, ""), v, &t); err != nil {
		return Thread{}, fmt.Errorf("thread %s: %w", id, err)
	}
	return t, nil
}

func setText(v url.Values, name, value string) {
	if value != "" {
		v.Set(name, value)
	}
}

// ThreadListQuery selects threads for a list.
type ThreadListQuery struct {
	Prefix  string // of the thread id
	Summary bool   // add a summary to each thread
	Limit   int    // threads in one request; 0: the server's default
	// The following are as in [event.ThreadFilter].
	Agent        event.AgentName
	Metadata     event.Labels
	Since, Until *event.Time
	NoChildren   bool
	Read
}

// ListThreads lists threads, the one with the latest activity first. It requests the next page when the loop needs it.
// The sequence ends after the last thread or with an error.
func (c *threads) ListThreads(ctx context.Context, q ThreadListQuery) iter.Seq2[event.ThreadSummary, error] {
	return func(yield func(event.ThreadSummary, error) bool) {
		v := q.Read.query()
		setText(v, "prefix", q.Prefix)
		setFilters(v, q.Agent, q.Metadata, q.Since, q.Until)
		if q.NoChildren {
			v.Set("children", "none")
		}
		if q.Limit > 0 {
			v.Set("limit", strconv.Itoa(q.Limit))
		}
		for {
			var page struct {
				Threads    []event.ThreadSummary
				NextCursor string
			}
			if err := c.list(ctx, "/v1/threads", v, q.Summary, &page); err != nil {
				yield(event.ThreadSummary{}, fmt.Errorf("list threads: %w", err))
				return
			}
			for _, t := range page.Threads {
				if !yield(t, nil) {
					return
				}
			}
			if page.NextCursor == "" {
				return
			}
			v.Set("cursor", page.NextCursor)
		}
	}
}

// PatchThread applies a JSON merge patch (RFC 7396) to the metadata of a thread that has a run, and returns the new
// metadata. The credential needs the verb create. The call is not retried when its outcome is unknown, because a retry
// could undo another client's patch.
func (c *threads) PatchThread(ctx context.Context, id event.ThreadID, metadata json.RawMessage) (json.RawMessage, error) {
	patch := struct {
		Metadata json.RawMessage `json:"metadata"`
	}{metadata}
	body, err := rawjson.Marshal(patch)
	var a *response
	if err == nil {
		a, err = c.do(ctx, &call{method: http.MethodPatch, path: threadPath(id, ""), body: body})
	}
	var got struct{ Metadata json.RawMessage }
	if err == nil {
		err = decode(a, &got)
	}
	if err != nil {
		return nil, fmt.Errorf("patch thread %s: %w", id, err)
	}
	return got.Metadata, nil
}

// DeleteThread deletes all runs of a thread. Their ids stay in use until they are forgotten. While one of the runs is open,
// the error is [event.ErrRunActive]. It is no error if the thread is unknown. A thread with children needs
// [Client.DeleteThreadWith].
func (c *threads) DeleteThread(ctx context.Context, id event.ThreadID) error {
	return c.DeleteThreadWith(ctx, id, DeleteThreadOptions{})
}

// DeleteThreadOptions say what a deletion includes.
type DeleteThreadOptions struct {
	// Cancel ends the open runs first, without waiting for their hosts.
	Cancel bool
	// Children also deletes the threads of all descendants. With Cancel, deferred children are dropped: they do not run. A
	// deferred child is one that would start when its parent ends (steps.Defer).
	Children bool
	// KeepChildren keeps those threads, with what the agent has told them. If the thread has children, the deletion fails
	// with the code has_children, unless one of the two is set.
	KeepChildren bool
}

// deletionTimeout limits one attempt of a deletion with options, which can need many commands.
const deletionTimeout = 10 * time.Second

// DeleteThreadWith is [Client.DeleteThread] with options. After an error, a part can be deleted. Call it again to finish the work.
func (c *threads) DeleteThreadWith(ctx context.Context, id event.ThreadID, o DeleteThreadOptions) error {
	if o.Children && o.KeepChildren {
		return fmt.Errorf("delete thread %s: Children and KeepChildren exclude each other", id)
	}
	r := &call{method: http.MethodDelete, path: threadPath(id, ""), query: url.Values{}, repeatable: true}
	if o.Cancel {
		r.query.Set("cancel", "true")
	}
	if o.Children || o.KeepChildren {
		r.query.Set("children", strconv.FormatBool(o.Children))
	}
	if o.Cancel || o.Children {
		r.timeout = max(c.defaultAttemptTimeout, deletionTimeout)
	}
	if _, err := c.do(ctx, r); err != nil {
		return fmt.Errorf("delete thread %s: %w", id, err)
	}
	return nil
}

// EnvelopeQuery says how to pack a thread's messages into an envelope.
type EnvelopeQuery struct {
	MaxChars int         // Unicode code points; 0: the server's default
	Format   string      // "agui", "text", "openai", "responses", "anthropic" or "gemini"; empty: agui
	Head     event.RunID // only this run and its chain of parents; empty: all runs
	Read
}

// Envelope contains a thread's messages for use in a new run. The formats agui and text are marked: if they
// are sent in the input of a run, the cluster does not record these messages again.
type Envelope struct {
	Messages []Message // for the formats of providers, use only their Raw
	System   string    // for the formats anthropic and gemini
	Text     string    // for format text
	Kept     int       // number of included messages
	Omitted  int       // number of older messages that were left out
}

// Envelope reads a thread's envelope. It includes what an open run has written so far, so a host that takes the run over would
// get another envelope than the first host. An agent with steps needs the same prompt on each host, and must use steps.Prompt.
func (c *threads) Envelope(ctx context.Context, id event.ThreadID, q EnvelopeQuery) (Envelope, error) {
	v := q.Read.query()
	setText(v, "head", string(q.Head))
	setText(v, "format", q.Format)
	if q.MaxChars > 0 {
		v.Set("maxChars", strconv.Itoa(q.MaxChars))
	}
	var e Envelope
	if err := c.get(ctx, threadPath(id, "/envelope"), v, &e); err != nil {
		return Envelope{}, fmt.Errorf("envelope of thread %s: %w", id, err)
	}
	return e, nil
}

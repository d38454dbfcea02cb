package erase

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// The adapter for TanStack AI stores chats and interrupts in plain streams (js/src/tanstack). This file decodes the names of these
// streams, so that an erasure ([Job]) can find those of a thread. It also deletes the pointers to a thread's interrupts, and
// reports chats whose owner is unclear. A store is the set of streams whose names have the same text before "tanstack:".

// The kinds of these streams.
const (
	kindMessages        = "messages"          // of a thread
	kindInterrupts      = "interrupts"        // of a thread
	kindInterrupt       = "interrupt"         // a pointer from an interrupt to its thread
	kindInterruptsOfRun = "interrupts-of-run" // a pointer from a run to its thread
	kindMetadata        = "metadata"
)

// storeNames splits a name into the store, the kind and the id. For example, "acme:tanstack:messages:ana=3Achat" has the store
// "acme:", the kind "messages" and the id "ana:chat". The id is percent-encoded, with "=" instead of "%".
var storeNames = regexp.MustCompile(`^(.*)tanstack:(messages|interrupts|interrupt|interrupts-of-run|metadata:[^:]*):([^:]*)$`)

// storeName is the decoded name of such a stream.
type storeName struct {
	store string // the tenant of the program, and the option prefix of runlogPersistence
	kind  string
	id    string // as the program knows it, so the tenant can be missing
}

// parseStoreName returns the zero value for a stream that the stores have not written.
func parseStoreName(name event.StreamName) storeName {
	parts := storeNames.FindStringSubmatch(string(name))
	if parts == nil {
		return storeName{}
	}
	id, err := url.PathUnescape(strings.ReplaceAll(parts[3], "=", "%"))
	if err != nil {
		return storeName{}
	}
	kind, _, _ := strings.Cut(parts[2], ":")
	return storeName{parts[1], kind, id}
}

// thread returns the id that the stream's thread has in the cluster, or "" if the name has no thread.
func (n storeName) thread() string {
	if n.kind != kindMessages && n.kind != kindInterrupts {
		return ""
	}
	// In the cluster, the id always begins with the tenant. In the stream's name, it may or may not.
	tenant := event.Tenant(n.store)
	return tenant + strings.TrimPrefix(n.id, tenant)
}

// deletePointers deletes the pointers that lead to the thread of a stream of interrupts. The name of a pointer has only the id of an
// interrupt or of a run, and its content is the thread's id. So the job reads the stream of interrupts to learn these ids.
// pointers has the existing pointer streams, by their decoded names.
func (j *Job) deletePointers(ctx context.Context, interrupts event.StreamName, pointers map[storeName]event.StreamName) error {
	source := parseStoreName(interrupts)
	changes, err := readValues[struct {
		InterruptID string
		Created     struct{ RunID string }
	}](ctx, j, interrupts)
	if err != nil {
		return err
	}
	for _, c := range changes {
		for _, n := range []storeName{{source.store, kindInterrupt, c.InterruptID}, {source.store, kindInterruptsOfRun, c.Created.RunID}} {
			pointer, exists := pointers[n]
			if !exists {
				continue
			}
			if err := j.deletePointerTo(ctx, source.id, pointer); err != nil {
				return err
			}
		}
	}
	return nil
}

// deletePointerTo deletes a pointer if it leads to this thread. Another thread can have an interrupt with the same id.
func (j *Job) deletePointerTo(ctx context.Context, threadID string, pointer event.StreamName) error {
	targets, err := readValues[string](ctx, j, pointer)
	if len(targets) > 0 && targets[0] == threadID {
		return j.Client.DeleteStream(ctx, pointer)
	}
	return err
}

// readValues returns those messages of a stream that have the form of T. A deleted stream has none.
func readValues[T any](ctx context.Context, j *Job, name event.StreamName) (values []T, err error) {
	messages, err := j.Client.StreamMessages(ctx, name)
	if errors.Is(err, event.ErrStreamNotFound) || errors.Is(err, event.ErrStreamGone) {
		return nil, nil
	}
	for _, raw := range messages {
		if v := new(T); json.Unmarshal(raw, v) == nil {
			values = append(values, *v)
		}
	}
	return values, err
}

// reportNamesakes reports chats that may or may not belong to the user. For example, the prefix is "ana:", and the store "app:" has
// the chat "ana:chat". The name does not say whether "app:" is another tenant, or only a prefix that the program gives its stores.
// So the chat stays. If "app:" has threads, it probably is a tenant, and the report only warns. Otherwise nothing shows that the
// chat is another user's, and the erasure counts as incomplete.
func (j *Job) reportNamesakes(ctx context.Context, tenant string, names []event.StreamName, report *Report) {
	text := fmt.Sprintf("the store %q keeps %s. Unless that is another tenant, also erase the prefix %q", tenant, listOf(names), tenant+j.Prefix)
	if j.hasThreads(ctx, tenant) {
		report.warn("For TanStack AI, %s.", text)
	} else {
		report.addNotReached("for TanStack AI, %s", text)
	}
}

// hasThreads reports whether the id of any thread begins with tenant. It is false if the list cannot be read.
func (j *Job) hasThreads(ctx context.Context, tenant string) bool {
	for _, err := range j.Client.ListThreads(ctx, client.ThreadListQuery{Prefix: tenant, Limit: 1, Linearizable: true}) {
		if err == nil {
			return true
		}
	}
	return false
}

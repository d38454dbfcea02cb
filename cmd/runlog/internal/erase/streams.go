package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// An erasure ([Job]) deletes the data whose ids begin with a prefix, such as those of one user. Beside runs and threads, the
// cluster has plain streams: streams of the Durable Streams protocol that belong to no run. They can have a user's content too,
// above all the chats that TanStack AI stores. This file finds and deletes them, and reports those that stay.
//
// The name of a stream of TanStack AI has three parts: a store, a kind and an id (see tanstack.go). For example,
// "acme:tanstack:messages:chat-42" has the messages of the chat "chat-42" in the store "acme:".

// streamList sorts the plain streams that concern a job by what happens to them.
type streamList struct {
	selected []event.StreamName             // to delete
	owners   []string                       // for each of them, the stream name or thread id that matched the prefix, for checkPrefix
	pointers map[storeName]event.StreamName // small streams that name the thread of an interrupt or a run; see [Job.deletePointers]

	// The following stay.
	forked    []event.StreamName            // they are deleted, but their forks (streams that share their beginning) read them
	plain     []event.StreamName            // only their names match the prefix, and --streams was not given
	namesakes map[string][]event.StreamName // by their store's tenant: chats whose id alone has the prefix. See [Job.reportNamesakes]
	metadata  uint64                        // the number of TanStack's values that can be about the selected threads

	unknown bool // no node can list streams
}

// listStreams reads the names of all streams, because the stream of a chat has a name that does not begin with the thread's id.
// During an upgrade, it looks for a node that knows the request.
func (j *Job) listStreams(ctx context.Context) (*streamList, error) {
	l, err := j.listStreamsAt(ctx, j.Client)
	if !isOldNode(err) {
		return l, err
	}
	for _, node := range j.Nodes {
		if l, err := j.listStreamsAt(ctx, node); err == nil {
			return l, nil
		}
	}
	return &streamList{unknown: true}, nil
}

func (j *Job) listStreamsAt(ctx context.Context, node *client.Client) (*streamList, error) {
	l := &streamList{pointers: map[storeName]event.StreamName{}, namesakes: map[string][]event.StreamName{}}
	for s, err := range node.Streams(ctx, "") {
		if err != nil {
			return nil, err
		}
		l.add(s, j.Prefix, j.Streams)
	}
	return l, nil
}

// add decides what becomes of a stream. deletePlain says that the user has given --streams. A stream that gets an owner belongs
// to the data to delete. s.Gone means that the stream is deleted already, but forks still read it.
func (l *streamList) add(s client.ListedStream, prefix string, deletePlain bool) {
	has := func(id string) bool { return strings.HasPrefix(id, prefix) }
	// n is the zero value for a stream that TanStack AI has not written.
	n, owner := parseStoreName(s.Name), ""
	switch tenant := event.Tenant(n.store); {
	// The stream is selected by its name: its whole store has the prefix, or the name itself has. The name alone is enough only
	// with --streams, or for a deleted stream, which is only reported.
	case has(n.store), has(string(s.Name)) && (deletePlain || s.Gone):
		owner = string(s.Name)
	// The stream has the messages or the interrupts of a thread with the prefix.
	case has(n.thread()):
		owner = n.thread()
	case s.Gone: // a deleted stream of somebody else
	// The name has the prefix, but the user has not given --streams.
	case has(string(s.Name)):
		l.plain = append(l.plain, s.Name)
	// The chat's id has the prefix only without the tenant of its store. So it can be another user's.
	case n.thread() != "" && has(n.id):
		l.namesakes[tenant] = append(l.namesakes[tenant], s.Name)
	// The store belongs to another tenant, so its stream is ignored.
	case !strings.HasPrefix(prefix, tenant):
	// From here on, the store has the tenant of the prefix, or none. These streams do not name their thread, but can belong to a
	// selected one.
	case n.kind == kindMetadata:
		l.metadata++
	case n.kind == kindInterrupt, n.kind == kindInterruptsOfRun:
		l.pointers[n] = s.Name
	}
	if owner != "" && s.Gone {
		l.forked = append(l.forked, s.Name)
	} else if owner != "" {
		l.selected, l.owners = append(l.selected, s.Name), append(l.owners, owner)
	}
}

// deleteStreams deletes the selected streams, and counts them in report. It comes after the threads, because a host saves its
// chat until its run has ended. reasons has the error for each of these streams, or nil if it was deleted.
func (j *Job) deleteStreams(ctx context.Context, report *Report) (reasons map[event.StreamName]error, err error) {
	l, err := j.listStreams(ctx)
	if err != nil {
		return nil, err
	}
	results := make([]error, len(l.selected))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelDeletes)
	for i, name := range l.selected {
		group.Go(func() error {
			// If the cluster rejects this deletion for good, go on with the other streams. Any other error stops them all.
			if results[i] = j.deleteStream(ctx, name, l); isFinal(results[i]) {
				return nil
			}
			return results[i]
		})
	}
	err, reasons = group.Wait(), map[event.StreamName]error{}
	for i, name := range l.selected {
		reasons[name] = results[i]
		if results[i] == nil {
			report.Streams++
		}
	}
	return reasons, err
}

func (j *Job) deleteStream(ctx context.Context, name event.StreamName, l *streamList) error {
	if parseStoreName(name).kind == kindInterrupts && len(l.pointers) > 0 {
		if err := j.deletePointers(ctx, name, l.pointers); err != nil {
			return err
		}
	}
	return j.Client.DeleteStream(ctx, name)
}

// reportStreams names the streams that exist at the end of the job.
func (j *Job) reportStreams(ctx context.Context, reasons map[event.StreamName]error, report *Report) {
	l, err := j.listStreams(ctx)
	switch {
	case err != nil:
		report.addNotReached("the cluster did not say which streams are left: %v", err)
		return
	// With --wait or --streams, unchecked streams make the erasure incomplete. Otherwise they only cause a warning.
	case l.unknown && (j.Wait || j.Streams):
		report.addNotReached("the nodes at --server have a version that cannot list streams: upgrade them")
	case l.unknown:
		report.warn("The nodes at --server have a version that cannot list streams, so the chats of TanStack AI were not checked.")
	}
	for _, name := range l.selected {
		if reason := reasons[name]; reason != nil {
			report.addNotReached("stream %s is not deleted: %v", name, reason)
		} else {
			report.addNotReached("stream %s was written again: stop its writer", name)
		}
	}
	for _, name := range l.forked {
		report.addNotReached("a fork keeps the messages of stream %s: delete the fork", name)
	}
	for _, tenant := range slices.Sorted(maps.Keys(l.namesakes)) {
		j.reportNamesakes(ctx, tenant, l.namesakes[tenant], report)
	}
	if report.KeptStreams = l.plain; len(l.plain) > 0 {
		report.warn("Plain streams stay unless you add --streams: %s.", listOf(l.plain))
	}
	if l.metadata > 0 {
		report.warn("The metadata of TanStack AI names no thread, so it stays: %s.", cli.Plural(l.metadata, "value"))
	}
}

// maxNamed is how many streams one line of the report names.
const maxNamed = 20

func listOf(names []event.StreamName) string {
	var listed []string
	for _, name := range names[:min(len(names), maxNamed)] {
		listed = append(listed, string(name))
	}
	if len(names) > maxNamed {
		listed = append(listed, fmt.Sprintf("and %d more", len(names)-maxNamed))
	}
	return strings.Join(listed, ", ")
}

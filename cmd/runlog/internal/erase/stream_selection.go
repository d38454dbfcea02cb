package erase

import (
	"context"
	"strings"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// An erasure ([Job]) deletes the data whose ids begin with a prefix. This file selects its plain streams: streams of the Durable
// Streams protocol that belong to no run. Above all, these are the chats that TanStack AI stores, whose names have a store, a kind
// and an id (tanstack.go). With the prefix "ana:":
//
//	ana:tanstack:messages:chat          selected, because its whole store has the prefix
//	tanstack:messages:ana=3Achat        selected, because its thread "ana:chat" has the prefix
//	app:tanstack:messages:ana=3Achat    a namesake, which stays: its thread is "app:ana:chat", and can be another user's
//	ana:notes                           selected only with --streams

// streamList sorts the plain streams that concern a job by what happens to them.
type streamList struct {
	selected []event.StreamName             // to delete
	owners   []string                       // for each of them, the name or thread id that has the prefix. [checkPrefix] examines these
	pointers map[storeName]event.StreamName // small streams that name the thread of an interrupt or a run; see [Job.deletePointers]

	// The following stay.
	forked    []event.StreamName            // they are deleted, but their forks (streams that share their beginning) read them
	nameOnly  []event.StreamName            // only their names have the prefix, and --streams was not given
	namesakes map[string][]event.StreamName // by the tenant of their store
	metadata  uint64                        // the number of TanStack's values that can be about the selected threads
}

// listStreams reads the names of all streams, because the stream of a chat has a name that does not begin with the thread's id.
func (j *Job) listStreams(ctx context.Context) (*streamList, error) {
	l := &streamList{pointers: map[storeName]event.StreamName{}, namesakes: map[string][]event.StreamName{}}
	for s, err := range j.Client.Streams(ctx, "") {
		if err != nil {
			return nil, err
		}
		l.add(s, j.Prefix, j.Streams)
	}
	return l, nil
}

// add sorts one stream into the list. byName says that the user has given --streams.
func (l *streamList) add(s client.ListedStream, prefix string, byName bool) {
	n := parseStoreName(s.Name) // the zero value if TanStack AI has not written the stream
	// A stream that is Gone is deleted already, but forks still read it. It is only reported, so its name is always enough.
	owner := ownerOf(s.Name, n, prefix, byName || s.Gone)
	switch {
	case owner != "" && s.Gone:
		l.forked = append(l.forked, s.Name)
	case owner != "":
		l.selected, l.owners = append(l.selected, s.Name), append(l.owners, owner)
	case !s.Gone:
		l.addUnselected(s.Name, n, prefix)
	}
}

// ownerOf returns the name or the thread id by which the prefix selects a stream, or "" if it does not.
func ownerOf(name event.StreamName, n storeName, prefix string, byName bool) string {
	switch {
	case strings.HasPrefix(n.store, prefix):
		return string(name)
	case byName && strings.HasPrefix(string(name), prefix):
		return string(name)
	case strings.HasPrefix(n.thread(), prefix):
		return n.thread()
	}
	return ""
}

// addUnselected records a stream that the prefix does not select, if it can still concern the user.
func (l *streamList) addUnselected(name event.StreamName, n storeName, prefix string) {
	switch tenant := event.Tenant(n.store); {
	case strings.HasPrefix(string(name), prefix):
		l.nameOnly = append(l.nameOnly, name)
	case n.thread() != "" && strings.HasPrefix(n.id, prefix):
		l.namesakes[tenant] = append(l.namesakes[tenant], name)
	case !strings.HasPrefix(prefix, tenant):
		// The store belongs to another tenant. In other stores, the kinds below can belong to a selected thread without naming it.
	case n.kind == kindMetadata:
		l.metadata++
	case n.kind == kindInterrupt, n.kind == kindInterruptsOfRun:
		l.pointers[n] = name
	}
}

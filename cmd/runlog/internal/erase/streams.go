package erase

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
)

// This file deletes the plain streams of an erasure ([Job]), and reports those that stay. Plain streams belong to no run, such as
// the chats that TanStack AI stores. stream_selection.go says which of them a job selects.

// deleteStreams deletes the selected streams, and counts them in report. It comes after the threads, because a host saves its
// chat until its run has ended. results has an entry for each selected stream: its error, or nil if it was deleted.
func (j *Job) deleteStreams(ctx context.Context, report *Report) (results map[event.StreamName]error, err error) {
	l, err := j.listStreams(ctx)
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(l.selected))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(parallelDeletes)
	for i, name := range l.selected {
		group.Go(func() error {
			errs[i] = j.deleteStream(ctx, name, l)
			if isFinal(errs[i]) { // the cluster rejects this deletion for good, so go on with the other streams
				return nil
			}
			return errs[i] // an error stops them all
		})
	}
	err = group.Wait()
	results = map[event.StreamName]error{}
	for i, name := range l.selected {
		results[name] = errs[i]
		if errs[i] == nil {
			report.Streams++
		}
	}
	return results, err
}

// deleteStream deletes a stream. For the interrupts of a thread, it first deletes the small streams that point to them.
func (j *Job) deleteStream(ctx context.Context, name event.StreamName, l *streamList) error {
	if parseStoreName(name).kind == kindInterrupts && len(l.pointers) > 0 {
		if err := j.deletePointers(ctx, name, l.pointers); err != nil {
			return err
		}
	}
	return j.Client.DeleteStream(ctx, name)
}

// reportStreams names the streams that exist at the end of the job. results is from deleteStreams.
func (j *Job) reportStreams(ctx context.Context, results map[event.StreamName]error, report *Report) {
	l, err := j.listStreams(ctx)
	if err != nil {
		report.addNotReached("the cluster did not say which streams are left: %v", err)
		return
	}
	for _, name := range l.selected {
		if reason := results[name]; reason != nil {
			report.addNotReached("stream %s is not deleted: %v", name, reason)
		} else {
			report.addNotReached("stream %s was written again: stop its writer", name)
		}
	}
	for _, name := range l.forked {
		report.addNotReached("a fork keeps the messages of stream %s: delete the fork", name)
	}
	// Namesakes are chats whose ids have the prefix, but whose store can be another tenant's.
	for _, tenant := range slices.Sorted(maps.Keys(l.namesakes)) {
		j.reportNamesakes(ctx, tenant, l.namesakes[tenant], report)
	}
	// Only the names of these streams have the prefix, and --streams was not given.
	report.KeptStreams = l.nameOnly
	if len(l.nameOnly) > 0 {
		report.warn("Plain streams stay unless you add --streams: %s.", listOf(l.nameOnly))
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

package threads

import (
	"slices"
	"strings"

	"github.com/runlog/runlog/internal/memory"
	"github.com/runlog/runlog/projection"
	"github.com/runlog/runlog/projection/export"
)

const (
	replyCacheBytes = 32 << 20
	// listedBytes is about what an element of [runReplies] takes in addition to its texts.
	listedBytes = 128
)

// replyCache has the original replies of a model that were found in the step records of ended runs. Unlike the transcript, an
// original reply has what only that model understands, such as signatures. The prompt of each turn of a chat needs the replies
// of all earlier turns, and a search for them reads every event of those runs.
//
// Nothing has to be removed when a run is deleted. A request asks only for the runs of a branch that it has just read. A new run
// with the same id has another key, because a [projection.ThreadRun] has a hash of the run's records. The cache checks no access.
type replyCache struct {
	byRun *memory.Cache[repliesKey, runReplies]
}

type repliesKey struct {
	run    projection.ThreadRun
	format export.Format
	model  string
}

// runReplies is what a search has found in one run.
type runReplies struct {
	found   []export.Reply
	skipped []string // the ids of the run's other replies, which that prompt did not need
	bytes   int      // of found
}

func newReplyCache() replyCache {
	return replyCache{memory.NewCache[repliesKey, runReplies](replyCacheBytes)}
}

// get returns the result of an earlier search, unless that has skipped a reply that is wanted now.
func (c replyCache) get(key repliesKey, wanted map[string]bool) (runReplies, bool) {
	a, ok := c.byRun.Get(key)
	return a, ok && !slices.ContainsFunc(a.skipped, func(id string) bool { return wanted[id] })
}

// put keeps the result of a search, if the run has ended.
func (c replyCache) put(key repliesKey, a runReplies) {
	if !key.run.Ended {
		return
	}
	// These strings are slices of the request's URL. Without copies, the cache would keep the whole URL in memory.
	key.format, key.model = export.Format(strings.Clone(string(key.format))), strings.Clone(key.model)
	bytes := a.bytes + len(key.run.RunID) + len(key.model)
	for _, found := range a.found {
		bytes += listedBytes + len(found.MessageID)
	}
	for _, id := range a.skipped {
		bytes += listedBytes + len(id)
	}
	c.byRun.Put(key, a, bytes)
}

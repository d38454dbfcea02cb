package raftlog

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/internal/diskspace"
	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/raftlog/guard"
	"github.com/runlog/runlog/raftlog/trimming"
)

// The limits of how many entries are kept behind a snapshot, whatever their size.
// Raft calls these entries the trailing log.
const (
	minTrailing = 64
	maxTrailing = 1_000_000
)

const (
	// trimEvery is how often a leader asks a member that needs old entries how far it has come.
	trimEvery = 500 * time.Millisecond
	// lostAfter is how long such a member can fail to respond. Then it counts as lost: the leader keeps no entries for it.
	lostAfter = 5 * time.Second
	// starvedAfter is the same for a member that responds, but at which no entry arrives. Raft can need 20 s to try again.
	starvedAfter = 30 * time.Second
)

// compactor keeps the log short. It takes a snapshot after each snapshotBytes of log. It also takes one when the disk
// becomes low, and then keeps almost no log behind it.
//
// A snapshot removes no entries. Raft only releases them, which means that Raft itself needs them no longer. The compactor
// then trims the log: it removes the released entries that nobody else needs.
//
// A leader keeps the entries that a member still needs, until that member has caught up or is lost, or until the disk of
// one of them is low. Otherwise the entries after a snapshot would be gone when the member has installed it. Under load,
// the member would get one snapshot after the other. It also keeps the entries that the continuous backup has not copied.
type compactor struct {
	raft                         *raft.Raft
	log                          *trimming.Log
	reader                       *applied.Log  // of the continuous backup
	growth                       *guard.Growth // of the log
	statusPoller                 *statusPoller
	disk                         func() diskspace.Reading // this node's
	diskLow                      <-chan struct{}          // gets a signal when this node's disk has become low
	snapshotBytes, trailingBytes int64
	logger                       *slog.Logger

	members map[raft.ServerID]memberProgress // only run uses it
}

// memberProgress is what the compactor knows about a member.
type memberProgress struct {
	index        uint64    // the member needs this entry and those after it. 0: all, or unknown
	silentSince  time.Time // zero: it has responded to the last request
	starvedSince time.Time // zero: it gets entries or a snapshot
}

// lost reports whether the leader has waited long enough for the member.
func (p memberProgress) lost() bool {
	return !p.silentSince.IsZero() && time.Since(p.silentSince) >= lostAfter ||
		!p.starvedSince.IsZero() && time.Since(p.starvedSince) >= starvedAfter
}

// run compacts until ctx ends.
func (c *compactor) run(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-c.growth.Full(): // the log has grown by snapshotBytes
			c.snapshot(c.snapshotBytes, c.trailingBytes)
		case <-c.diskLow:
			// Take a snapshot however little the log has grown, and keep only minTrailing entries.
			c.snapshot(0, 0)
		case <-c.log.Released(): // Raft also takes snapshots by itself
		case <-again:
		case <-ctx.Done():
			return
		}
		again = nil
		// Trim returns false while released entries must stay. Then try again soon.
		if !c.log.Trim(func() uint64 { return c.needed(ctx) }) {
			again = time.After(trimEvery)
		}
	}
}

// snapshot takes a snapshot if the log has grown by at least minGrowth bytes. Raft then releases all but about the last keepBytes
// of the log.
func (c *compactor) snapshot(minGrowth, keepBytes int64) {
	bytes, entries := c.growth.Counted()
	if bytes < minGrowth {
		return
	}
	rc := c.raft.ReloadableConfig()
	rc.TrailingLogs = trailingEntries(keepBytes, bytes, entries)
	err := c.raft.ReloadConfig(rc)
	if err == nil {
		err = c.raft.Snapshot().Error()
	}
	// The counter goes down even after an error. So the next attempt comes after the same amount of log.
	c.growth.Taken(bytes, entries)
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) && !errors.Is(err, raft.ErrRaftShutdown) {
		c.logger.Warn("snapshot failed", "error", err)
	}
}

// needed asks the members, and updates c.members. It returns the first entry that must be kept for them and for the backup.
func (c *compactor) needed(ctx context.Context) uint64 {
	first := uint64(math.MaxUint64)
	conf, err := configuration(c.raft)
	// Only a leader with enough disk space keeps entries for others. The highest index means "keep nothing".
	if err != nil || c.raft.State() != raft.Leader || c.disk().Level != diskspace.Ample {
		c.members = nil
		return first
	}
	members := map[raft.ServerID]memberProgress{}
	for i, r := range c.statusPoller.ask(ctx, conf.Servers) {
		id := conf.Servers[i].ID
		p := c.members[id]
		switch {
		case r.status != nil && r.status.Disk != diskspace.Ample:
			// The member's disk is low, so no entries are kept for it.
			continue
		case r.status != nil:
			// The member needs the entries from the lower of its two indexes. Its state can be ahead of its log, because a snapshot's
			// state can be newer than the snapshot's index. And the unapplied end of its log can differ from the leader's.
			p = memberProgress{index: min(r.status.Applied, r.status.LastIndex)}
			// Starved means that the member gets neither entries nor a snapshot. That is normal while this leader exports a snapshot.
			if r.status.Starved && !c.statusPoller.status().Exporting {
				p.starvedSince = cmp.Or(c.members[id].starvedSince, time.Now())
			}
		case p.silentSince.IsZero():
			// The member has stopped responding. Its last known index counts until the member is lost.
			p.silentSince = time.Now()
		}
		members[id] = p
		if !p.lost() {
			first = min(first, p.index)
		}
	}
	c.members = members
	return min(first, c.reader.Needed())
}

// trailingEntries returns how many entries of the average size have want bytes together. Raft counts the log that it
// keeps in entries, but their sizes differ up to a thousand times.
func trailingEntries(want, bytes, entries int64) uint64 {
	if bytes <= 0 || entries <= 0 {
		return minTrailing
	}
	per := max(bytes/entries, 1)
	return uint64(min(max(want/per, minTrailing), maxTrailing))
}

package fsm

import (
	"github.com/runlog/runlog/fsm/internal/project"
	"github.com/runlog/runlog/fsm/internal/read"
	"github.com/runlog/runlog/fsm/internal/search"
	"github.com/runlog/runlog/fsm/internal/state"
)

// The readers that a [Machine] embeds are in internal packages. These aliases give them public names.

// RunReader returns the status and the events of runs, and lists runs. See [read.RunReader].
type RunReader = read.RunReader

// ThreadReader returns threads with their events and interrupts, and lists threads. See [read.ThreadReader].
type ThreadReader = read.ThreadReader

// ChangeReader reads the stream of changes. See [read.ChangeReader].
type ChangeReader = read.ChangeReader

// StreamReader returns the state and the messages of plain streams. See [read.StreamReader].
type StreamReader = read.StreamReader

// SubscriptionReader returns subscriptions. See [read.SubscriptionReader].
type SubscriptionReader = read.SubscriptionReader

// ScheduleReader returns schedules, and computes their times. See [read.ScheduleReader].
type ScheduleReader = read.ScheduleReader

// LeaseReader returns the holders of leases and locks. See [read.LeaseReader].
type LeaseReader = read.LeaseReader

// WaitReader returns what runs wait for: their inboxes and their calls. See [read.WaitReader].
type WaitReader = read.WaitReader

// AccessReader returns access keys. See [read.AccessReader].
type AccessReader = read.AccessReader

// Deadlines finds what is over according to the log's clocks, and returns commands for the leader. See [read.Deadlines].
type Deadlines = read.Deadlines

// ProjectionReader computes projections of runs and threads. See [project.ProjectionReader].
type ProjectionReader = project.ProjectionReader

// RetryReader reads what failed runs have left for their retries. See [project.RetryReader].
type RetryReader = project.RetryReader

// Finder searches the messages of runs, and computes statistics and summaries. See [search.Finder].
type Finder = search.Finder

// Watch wakes a follower after a change. Create it before you read. See [state.Watch].
type Watch = state.Watch

package archive

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
)

// job is a part of the leader's work that can fail and is then repeated.
type job int

// The jobs, the most important one first. The last constant, jobs, is their number.
//
//	jobOwner   claims the cluster's folder in the bucket for this leader, and checks that it still owns the folder
//	jobPacks   writes ended runs into packs, which are objects in the bucket
//	jobRound   the maintenance round, which erases what was deleted, and repairs
//	jobAudit   lists the bucket to find objects that it has lost
const (
	jobOwner job = iota
	jobPacks
	jobRound
	jobAudit
	jobCount
)

var jobNames = [jobCount]string{"check the owner", "pack ended runs", "clean up", "look for lost objects"}

// jobErrors has the result of the last attempt of each job. The status of the archive shows the first error.
type jobErrors struct {
	logger *slog.Logger

	mu   sync.Mutex
	last [jobCount]error
}

// record stores the result of an attempt, unless ctx has ended. It logs only changes between success and failure.
func (p *jobErrors) record(ctx context.Context, j job, err error) {
	if ctx.Err() != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch failed := p.last[j] != nil; {
	case err != nil && !failed:
		p.logger.Warn("work on the archive has failed and is repeated", "work", jobNames[j], "error", err)
	case err == nil && failed:
		p.logger.Info("work on the archive succeeds again", "work", jobNames[j])
	}
	p.last[j] = err
}

// first returns the error of the most important job that has failed, or nil.
func (p *jobErrors) first() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.last[:]...)
}

// clear forgets all errors.
func (p *jobErrors) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = [jobCount]error{}
}

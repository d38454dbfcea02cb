package doctor

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/server/archive/bucket"
)

// This file checks the archive: whether this machine reaches the bucket, and what the cluster reports about it. The bucket has packs,
// which contain the events of ended runs, and the continuous backup, which begins at a base (a copy of the state).
//
// The arguments of r.add are the severity, the subject, what the operator should do, and the finding as a format with its values.

const (
	// lagLimit is the loss of writes that the backup promises not to exceed.
	lagLimit = 5 * time.Second
	// erasureLimit is the promised time until deleted content has left the archive.
	erasureLimit = 24 * time.Hour
	// bucketTimeout limits the checks of the bucket.
	bucketTimeout = 10 * time.Second
)

// NoBucket reports why no bucket can be opened with the node's settings. If the node runs, it usually has credentials in its own
// environment, which this process lacks.
func NoBucket(r *Report, running bool, cause error) {
	if running {
		r.add(Warning, "bucket", "run doctor with the node's environment variables", "not checked: %v", cause)
	} else {
		r.add(Problem, "bucket", "correct the settings that begin with --archive", "%v", cause)
	}
}

// Bucket checks that this machine can list the archive's bucket with the node's settings. It writes nothing.
func Bucket(ctx context.Context, r *Report, store bucket.Store) {
	ctx, cancel := context.WithTimeout(ctx, bucketTimeout)
	defer cancel()
	_, err := store.Folders(ctx, "")
	switch {
	case errors.Is(err, bucket.ErrNoDirectory):
		r.add(Warning, "bucket", "mount the directory that all nodes share", "%s does not exist, so the node would create it", store)
		return
	case err != nil:
		r.add(Problem, "bucket", "correct the cause, then run: runlog doctor", "%v", err)
		return
	}
	r.ok("bucket", "%s can be listed", store)
	warnings, err := store.Warnings(ctx, "")
	if err != nil {
		warnings = []string{err.Error()}
	}
	bucketWarnings(r, warnings)
}

// ArchiveLocation warns of an archive inside a node's data directory. It would be deleted with the node's data.
func ArchiveLocation(r *Report, store bucket.Store, dataDir string) {
	dataDir, err := filepath.Abs(dataDir)
	if err != nil {
		return
	}
	if below, err := filepath.Rel(dataDir, store.String()); err == nil && filepath.IsLocal(below) {
		r.add(Warning, "bucket", "move the archive to another disk, and change --archive",
			"%s is inside the data directory. If you lose or replace this node, you lose the archived runs and the backup", store)
	}
}

// bucketWarnings adds the warnings that the report does not have yet. This machine and the leader find the same ones.
func bucketWarnings(r *Report, warnings []string) {
	for _, text := range warnings {
		if !r.has(text) {
			r.add(Warning, "bucket", "change the bucket's settings. The leader reads them again after: runlog cluster archive on", "%s", text)
		}
	}
}

// checkArchive checks the archive of a cluster that has a leader.
func checkArchive(ctx context.Context, r *Report, cl *client.Client) {
	status, err := cl.Archive(ctx)
	if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Code == "not_found" {
		return // the node has a version without an archive
	}
	if err != nil {
		r.add(Warning, "archive", "runlog cluster archive", "%v", err)
		return
	}
	Archive(r, &status, time.Now())
}

// checkNodeArchive adds the problem that only one node has with the archive. Each node responds with the leader's problem, or
// else with its own.
func checkNodeArchive(ctx context.Context, r *Report, node client.Config) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	cl, err := client.New(node)
	if err != nil {
		return
	}
	if status, err := cl.Archive(ctx); err == nil { // another check reports a node that does not respond
		archiveProblem(r, &status)
	}
}

// archiveProblem adds the problem of a status, unless the report has it already.
func archiveProblem(r *Report, s *event.ArchiveStatus) {
	text := s.Problem + ": " + s.ProblemDetail
	// [Archive] reports damaged packs itself, with their number.
	if s.Problem != "" && (s.Problem != event.CodeArchiveDamaged || s.DamagedPacks == 0) && !r.has(text) {
		r.add(Problem, "archive", cmp.Or(archiveStep[s.Problem], "runlog verify --archive "+s.URL), "%s", text)
	}
}

// archiveStep says what to do about each problem of the archive.
var archiveStep = map[string]string{
	event.CodeArchiveUnavailable: "correct the cause. The cluster then continues by itself",
	event.CodeArchiveMismatch:    "restart that node with the same --archive as the others",
	event.CodeArchiveConflict:    "if owner is missing, mount the directory or correct --archive. Otherwise stop the other cluster, then run: runlog cluster archive on --take-over",
}

// Archive checks the status of the archive. It reports nothing for a cluster without one.
func Archive(r *Report, s *event.ArchiveStatus, now time.Time) {
	before := len(r.Findings)
	if s.DamagedPacks > 0 {
		r.add(Problem, "archive", "runlog cluster archive --keep-local forever, then: runlog verify --archive "+s.URL,
			"the bucket has %s. Runs that are only there cannot be read", number(int(s.DamagedPacks), "missing or changed pack"))
	}
	archiveProblem(r, s)
	if s.OldestErasureAt != nil {
		if age := now.Sub(time.UnixMilli(int64(*s.OldestErasureAt))); age > erasureLimit {
			r.add(Problem, "archive", "runlog cluster archive", "the bucket may still have a run that was deleted %d hours ago", int(age.Hours()))
		}
	}
	switch lag := time.Duration(s.BackupLagMs) * time.Millisecond; {
	case !s.Enabled && s.URL == "": // the cluster has no archive
	case !s.Enabled:
		r.add(Warning, "archive", "runlog cluster archive on", "the archive is off, so %s gets no backup and no runs", s.URL)
	case lag > lagLimit:
		r.add(Warning, "archive", "runlog cluster archive", "the backup is %s behind. The loss of all disks would lose these writes", lag.Round(time.Second))
	case s.BaseAt == nil && s.Problem == "": // a leader with a problem may not have seen the bases
		r.add(Warning, "archive", "wait, then run: runlog cluster archive", "the backup has no base yet, so it cannot be restored")
	// The checks above have found nothing.
	case len(r.Findings) == before:
		r.ok("archive", "%s has %s, and the backup up to entry %d", s.URL, number(int(s.ArchivedRuns), "run"), s.BackedUpIndex)
	}
	// A restored cluster still reads packs from the folder of the cluster whose backup it came from.
	if s.InheritedPacks > 0 {
		r.add(Warning, "archive", "keep that folder until this warning is gone", "the cluster still needs %s in the folder of an earlier cluster", number(int(s.InheritedPacks), "pack"))
	}
	bucketWarnings(r, s.Warnings)
}

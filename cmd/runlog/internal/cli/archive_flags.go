package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/server/archive/backup"
	"github.com/runlog/runlog/server/archive/bucket"
)

// ArchiveAccess has the flags of every command that opens an archive. Each command has its own flag for the URL.
type ArchiveAccess struct {
	ArchiveEndpoint    string `help:"URL of the S3 server of the archive. Default: Amazon S3." placeholder:"URL"`
	ArchiveRegion      string `help:"Region of the archive's bucket." placeholder:"REGION"`
	ArchiveCredentials string `help:"Credentials for the archive: env (the AWS variables), a file, or role (asks a metadata service)." default:"env" placeholder:"SOURCE"`
}

// Bucket returns the settings for the archive at url.
func (a *ArchiveAccess) Bucket(url string) bucket.Config {
	return bucket.Config{URL: url, Endpoint: a.ArchiveEndpoint, Region: a.ArchiveRegion, Credentials: a.ArchiveCredentials}
}

// OpenClusters opens an archive and returns the clusters in it: at least one. If id is not empty, it returns only that one.
func (a *ArchiveAccess) OpenClusters(ctx context.Context, url, id string) (bucket.Store, []backup.Cluster, error) {
	archive, err := bucket.Open(a.Bucket(url))
	if err != nil {
		return nil, nil, err
	}
	clusters, err := backup.Clusters(ctx, archive)
	switch {
	case err != nil:
		return nil, nil, err
	case len(clusters) == 0:
		return nil, nil, fmt.Errorf("%s has no backup. Is this the URL of \"serve --archive\", and was \"runlog cluster archive on\" run?", archive)
	case id == "":
		return archive, clusters, nil
	}
	for _, c := range clusters {
		if c.ID == id {
			return archive, []backup.Cluster{c}, nil
		}
	}
	return nil, nil, fmt.Errorf("%s has no cluster %s. It has:\n%s", archive, OneLine(id), ClusterList(ctx, archive, clusters))
}

// ClusterList describes the clusters of an archive, one in each line.
func ClusterList(ctx context.Context, archive bucket.Store, clusters []backup.Cluster) string {
	lines := make([]string, len(clusters))
	for i, c := range clusters {
		s, err := backup.Summarize(ctx, backup.Source{Archive: archive, Cluster: c.ID})
		facts := fmt.Sprintf("cannot be read: %v", err)
		if err == nil {
			facts = strings.Join(factsOf(c, s), ", ")
		}
		lines[i] = OneLine(c.ID) + "  " + OneLine(facts)
	}
	return strings.Join(lines, "\n")
}

// factsOf returns the last write of a cluster, its origin, and what is wrong with its backup. A backup consists of bases, which are
// copies of the state, and log objects with the Raft entries after them.
func factsOf(c backup.Cluster, s backup.Summary) []string {
	write, origin := "last write "+Moment(s.LastWrite), "origin: new or not recorded"
	if s.LastWrite == 0 {
		write = "last write unknown"
	} else if s.OrEarlier {
		write += " or earlier"
	}
	if o := s.Origin; o != nil && o.Recovered {
		origin = fmt.Sprintf("origin: recovered from %s at index %d", o.From, o.Index)
	} else if o != nil {
		origin = fmt.Sprintf("origin: restored from %s at index %d", o.From, o.Index)
	}
	facts := []string{write, fmt.Sprintf("last index %d", s.End), origin}
	if c.BaseIndex == 0 {
		facts = append(facts, "its newest base is missing or damaged")
		// End is the highest index in the backup. Reach is the index up to which the log objects continue the newest base without a gap.
	} else if s.Reach < s.End {
		facts = append(facts, fmt.Sprintf("its log has a gap after index %d", s.Reach))
	}
	if s.Damaged {
		facts = append(facts, "a log object cannot be read")
	}
	return facts
}

// Moment returns a date and time in UTC, exact to the second.
func Moment(t event.Time) string { return time.UnixMilli(int64(t)).UTC().Format(time.RFC3339) }

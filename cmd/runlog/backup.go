package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/server/archive/backup"
)

// backupCmd copies the cluster's state into a file, from a node or from the archive.
//
// The archive has a continuous backup: bases, which are copies of the state, and log objects, which have the later Raft entries.
// A replay applies these entries to a base. The events of archived runs are in further objects of the archive, the packs.
type backupCmd struct {
	cli.Connection
	Output string `short:"o" env:"-" help:"The file to write. Default: standard output." default:"-" placeholder:"FILE"`

	FromArchive *string    `env:"-" help:"Replay the continuous backup in this archive instead of asking a node: s3://bucket/prefix or a directory." placeholder:"URL"`
	Cluster     string     `env:"-" help:"The id of the cluster, if the archive has several." placeholder:"ID"`
	Until       *untilFlag `env:"-" help:"Replay up to this index or time, and accept the loss of all later writes. A time is 2026-01-31T14:00:00Z, a local time without the Z, or an age such as 90m." placeholder:"INDEX|TIME"`
	cli.ArchiveAccess
}

// untilFlag is the end of a replay: a log index, or a time if the index is 0.
type untilFlag struct {
	index uint64
	time  cli.TimeFlag
}

// UnmarshalText reads a number as an index, and everything else as a time.
func (u *untilFlag) UnmarshalText(text []byte) (err error) {
	if u.index, err = strconv.ParseUint(string(text), 10, 64); err == nil && u.index == 0 {
		return errors.New("the first index is 1")
	}
	if err != nil && u.time.UnmarshalText(text) != nil {
		return errors.New("must be an index, a time such as 2026-01-31T14:00 or 2026-01-31T13:00:00Z, or an age such as 90m")
	}
	return nil
}

// replay replays a backup up to this end, and writes the state to w. If u is nil, it replays all of it. notes gets remarks for
// the user.
func (u *untilFlag) replay(ctx context.Context, src backup.Source, w, notes io.Writer) (backup.Replayed, error) {
	switch {
	case u == nil:
		return backup.Replay(ctx, src, 0, w)
	case u.index > 0:
		return backup.Replay(ctx, src, u.index, w)
	}
	at, remark := event.Time(u.time), ""
	if at > event.Time(time.Now().UnixMilli()) {
		remark = ". This is in the future, so no write is left out: check the time zone"
	}
	fmt.Fprintf(notes, "--until is %s%s\n", cli.Moment(at), remark)
	return backup.ReplayToTime(ctx, src, at, w)
}

// Run writes the backup.
func (c *backupCmd) Run(ctx context.Context, t *cli.Terminal) error {
	switch {
	case c.FromArchive == nil && (c.Cluster != "" || c.Until != nil):
		return cli.UsageError("--cluster and --until need --from-archive")
	case c.FromArchive == nil:
		return c.save(t, func(w io.Writer) error { return c.fromNode(ctx, t, w) })
	}
	var replayed backup.Replayed
	err := c.save(t, func(w io.Writer) (err error) {
		replayed, err = c.fromArchive(ctx, w, t.Err)
		return err
	})
	if err == nil && len(replayed.LostPacks) > 0 {
		return lostPacksError(replayed.LostPacks)
	}
	return err
}

// save calls write with standard output, or with a temporary file. That file gets the name of --output only when it is complete
// and checked.
func (c *backupCmd) save(t *cli.Terminal, write func(io.Writer) error) (err error) {
	if c.Output == "-" {
		return write(t.Out)
	}
	if info, err := os.Stat(c.Output); err == nil && info.IsDir() { // otherwise only the last step would fail
		return fmt.Errorf("--output: %s is a directory", cli.OneLine(c.Output))
	}
	f, err := os.CreateTemp(filepath.Dir(c.Output), filepath.Base(c.Output)+".part-*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.RemoveAll(f.Name())) }()
	if err := write(f); err != nil {
		return err
	}
	info, err := stored.CheckBackup(f)
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = os.Rename(f.Name(), c.Output)
	}
	if err != nil {
		return fmt.Errorf("backup: %w", err)
	}
	fmt.Fprintf(t.Err, "%s: %s\n", cli.OneLine(c.Output), describeBackup(info))
	return nil
}

func (c *backupCmd) fromNode(ctx context.Context, t *cli.Terminal, w io.Writer) error {
	cl, err := c.ConnectToOne(ctx, t)
	if err != nil {
		return err
	}
	body, err := cl.Backup(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	if _, err := io.Copy(w, body); err != nil {
		return fmt.Errorf("backup: the stream ended early: %w\nThe backup is incomplete, so repeat it. If the node has ended the stream, its log says why", err)
	}
	return nil
}

// fromArchive replays the continuous backup. It says on notes which objects it used.
func (c *backupCmd) fromArchive(ctx context.Context, w, notes io.Writer) (replayed backup.Replayed, err error) {
	archive, clusters, err := c.OpenClusters(ctx, *c.FromArchive, c.Cluster)
	if err != nil {
		return replayed, err
	}
	if len(clusters) > 1 {
		return replayed, fmt.Errorf("%s has several clusters. Choose one with --cluster:\n%s", archive, cli.ClusterList(ctx, archive, clusters))
	}
	src := backup.Source{Archive: archive, Cluster: clusters[0].ID}
	if c.Output != "-" {
		src.Dir = filepath.Dir(c.Output) // the temporary directory is often too small for a state
	}
	replayed, err = c.Until.replay(ctx, src, w, notes)
	if err != nil {
		return replayed, withUntil(err)
	}
	for _, why := range replayed.Skipped {
		fmt.Fprintf(notes, "a newer base cannot be used: %s\n", cli.OneLine(why.Error()))
	}
	fmt.Fprintln(notes, describeReplay(replayed))
	fmt.Fprintln(notes, `Keep the archive: this backup only points to the events of archived runs. "runlog verify --archive" checks them.`)
	return replayed, nil
}

// lostPacksError says which runs a restored cluster could not read.
func lostPacksError(lost []backup.LostPack) error {
	const maxNamed = 10
	var runs uint64
	var list strings.Builder
	for i, p := range lost {
		runs += p.Runs
		if i < maxNamed {
			fmt.Fprintf(&list, "%s (%s)\n", cli.OneLine(p.Key), cli.Plural(p.Runs, "run"))
		}
	}
	if len(lost) > maxNamed {
		list.WriteString("and more\n")
	}
	return fmt.Errorf("the backup is written, but the archive lacks the events of %s. These packs are missing or have a wrong size:\n%s"+
		"You can restore the backup. These runs then return archive_damaged until you put the packs back. \"runlog verify --archive\" names the runs",
		cli.Plural(runs, "run"), &list)
}

// withUntil adds advice to the error of a backup that can be replayed only up to some entry: with --until, the user accepts the
// loss of the later writes. Other errors stay as they are.
func withUntil(err error) error {
	if loss, ok := errors.AsType[*backup.LossError](err); ok && loss.LastGood > 0 {
		return fmt.Errorf("%w\nTo accept the loss of all later writes: runlog backup --from-archive URL --until %d", err, loss.LastGood)
	}
	return err
}

func describeReplay(replayed backup.Replayed) string {
	return fmt.Sprintf("replayed %s and %s, up to the writes of %s", replayed.Base, cli.Plural(uint64(replayed.LogObjects), "log object"), cli.Moment(replayed.LogTime))
}

func describeBackup(i stored.BackupInfo) string {
	return fmt.Sprintf("cluster %s, index %d, state hash %s, %d run ids", cli.OneLine(i.ClusterID), i.Index, cli.OneLine(i.StateHash), i.Runs)
}

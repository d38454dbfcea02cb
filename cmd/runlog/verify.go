package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/dirlock"
	"github.com/runlog/runlog/raftlog/offline"
	"github.com/runlog/runlog/server/archive/backup"
)

// verifyCmd checks a stopped node's data, a backup, or an archive. For a data directory, it starts itself twice with the hidden flag
// --part: once for the state, and once for the Raft log.
type verifyCmd struct {
	Path    string `arg:"" optional:"" help:"A stopped node's data directory, or a backup."`
	Archive string `help:"Check this archive, and try to restore its backup: s3://bucket/prefix or a directory." placeholder:"URL"`
	Cluster string `env:"-" help:"Check only this cluster of the archive." placeholder:"ID"`
	cli.ArchiveAccess

	Part    string  `help:"Check one part of a directory in this process." enum:"all,state,log" default:"all" env:"-" hidden:""`
	Applied *uint64 `help:"The last entry that the state includes." env:"-" hidden:""`
}

// Run reads and checks all data. If something is damaged, the error names it, and the exit code is 1.
func (c *verifyCmd) Run(ctx context.Context, t *cli.Terminal, parsed *kong.Context) error {
	// A node's configuration file or environment can set --archive too. That must not keep anybody from checking a file. So the flag
	// conflicts with a path only if the user has typed it. p.Resolved marks a value that was not typed.
	typed := slices.ContainsFunc(parsed.Path, func(p *kong.Path) bool { return p.Flag != nil && !p.Resolved && p.Flag.Name == "archive" })
	switch {
	case c.Path == "" && c.Archive == "":
		return cli.UsageError("name a data directory, a backup, or an archive with --archive")
	case c.Path == "":
		return c.archive(ctx, t)
	case typed || c.Cluster != "":
		return cli.UsageError("--archive and --cluster cannot be used with a data directory or a backup")
	}
	i, err := os.Stat(c.Path)
	if err != nil {
		return err
	}
	switch {
	case !i.IsDir():
		return c.file(ctx, t)
	case c.Part != "all":
		return c.part(ctx, t)
	}
	return c.directory(ctx, t)
}

// directory checks each part in a separate process. On some damage the databases end their process in ways that
// Go code cannot catch.
func (c *verifyCmd) directory(ctx context.Context, t *cli.Terminal) error {
	lock, err := dirlock.TakeStopped(c.Path)
	if err != nil {
		return err
	}
	defer lock.Release()
	var state stored.Report
	var log offline.Report
	stateErr := c.checkInSubprocess(ctx, &state, "--part", "state")
	args := []string{"--part", "log"}
	if stateErr == nil {
		printReport(t, state)
		args = append(args, "--applied", strconv.FormatUint(state.Index, 10))
	}
	logErr := c.checkInSubprocess(ctx, &log, args...)
	if logErr == nil {
		fmt.Fprintf(t.Out, "log    node %s, entries %d to %d, term %d, snapshot at %d: every checksum fits\n",
			cli.OneLine(log.NodeID), log.First, log.Last, log.Term, log.Snapshot)
	}
	return errors.Join(stateErr, logErr)
}

// checkInSubprocess checks one part in another process, which prints its report as JSON. args must begin with "--part" and the
// name of the part.
func (c *verifyCmd) checkInSubprocess(ctx context.Context, report any, args ...string) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, program, append([]string{"verify", c.Path}, args...)...)
	var errorText strings.Builder
	cmd.Stderr = &errorText
	out, err := cmd.Output()
	switch {
	case err == nil:
		return json.Unmarshal(out, report)
	case ctx.Err() != nil:
		return ctx.Err()
	}
	// An ordinary error of this program begins with "runlog: ". Any other output means that the process has crashed.
	if message, ok := strings.CutPrefix(errorText.String(), "runlog: "); ok {
		return errors.New(strings.TrimSpace(message))
	}
	first, _, _ := strings.Cut(strings.TrimSpace(errorText.String()), "\n")
	return fmt.Errorf("%s: damaged; reading it ended the process: %s", args[1], first)
}

// part checks one part in this process.
func (c *verifyCmd) part(ctx context.Context, t *cli.Terminal) error {
	var report any
	var err error
	if c.Part == "state" {
		report, err = stored.VerifyState(ctx, filepath.Join(c.Path, "state"))
	} else {
		report, err = offline.Verify(c.Path, c.Applied)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.Part, err)
	}
	return json.NewEncoder(t.Out).Encode(report)
}

// file checks a backup. It restores the backup into a temporary directory to check each run's chain, which is a rolling hash over
// its records.
func (c *verifyCmd) file(ctx context.Context, t *cli.Terminal) error {
	f, err := os.Open(c.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	dir, err := os.MkdirTemp("", "runlog-verify-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	info, r, err := fsm.RestoreBackup(ctx, f, fsm.Config{Dir: dir, Fatal: func(error) {}})
	if err != nil {
		return fmt.Errorf("%s: %w", cli.OneLine(c.Path), err)
	}
	fmt.Fprintf(t.Out, "backup %s: every checksum fits\n", describeBackup(info))
	printReport(t, r)
	printArchived(t.Out, &info)
	return nil
}

// archive checks each cluster of an archive.
func (c *verifyCmd) archive(ctx context.Context, t *cli.Terminal) error {
	archive, clusters, err := c.OpenClusters(ctx, c.Archive, c.Cluster)
	if err != nil {
		return err
	}
	var problems []error
	for _, cluster := range clusters {
		id := cli.OneLine(cluster.ID)
		r, err := backup.Verify(ctx, backup.Source{Archive: archive, Cluster: cluster.ID})
		if err != nil {
			return errors.Join(append(problems, fmt.Errorf("cluster %s: %w", id, err))...)
		}
		printArchiveReport(t, id, &r)
		// withUntil adds advice to a problem that lets a restore reach only an earlier entry.
		for _, p := range r.Problems {
			problems = append(problems, fmt.Errorf("cluster %s: %w", id, withUntil(p)))
		}
	}
	if errors.Is(errors.Join(problems...), backup.ErrTableMissing) {
		problems = append(problems, errors.New(`"runlog cluster archive on" writes missing table files again. A restore does not need them`))
	}
	return errors.Join(problems...)
}

// printArchiveReport prints all but the problems, which become the command's error. In the archive, a base is a copy of the
// state, log objects have the Raft entries after it, and a pack has many ended runs.
func printArchiveReport(t *cli.Terminal, cluster string, r *backup.Report) {
	count := func(n int, noun string) string { return cli.Plural(uint64(n), noun) }
	intact := strings.Join([]string{count(r.Bases, "base"), count(r.LogObjects, "log object"), count(r.Packs, "pack"), count(r.Tables, "table file")}, ", ")
	if len(r.Problems) > 0 {
		fmt.Fprintf(t.Out, "FAILED cluster %s has %s. No problem in %s\n", cluster, count(len(r.Problems), "problem"), intact)
		printLostRuns(t.Out, r.LostRuns)
		return
	}
	fmt.Fprintf(t.Out, "backup %s\n", describeReplay(r.Replayed))
	printReport(t, r.State)
	for _, note := range r.Notes {
		fmt.Fprintf(t.Out, "note   %s\n", cli.OneLine(note))
	}
	fmt.Fprintf(t.Out, "intact %s: a restore will work\n", intact)
}

// printLostRuns prints one line for each run of a missing or damaged pack.
func printLostRuns(w io.Writer, byPack map[string][]fsm.ArchiveRun) {
	for _, pack := range slices.Sorted(maps.Keys(byPack)) {
		for _, run := range byPack[pack] {
			name := "a deleted run that forks still read"
			if !run.Deleted {
				name = fmt.Sprintf("run %q of thread %q", run.ID, run.Thread)
			}
			fmt.Fprintf(w, "lost   %s, in %s\n", name, cli.OneLine(pack))
		}
	}
}

func printReport(t *cli.Terminal, r stored.Report) {
	fmt.Fprintf(t.Out, "state  cluster %s, index %d, state hash %s: %d runs, %d events, every checksum and chain fits\n",
		cli.OneLine(r.ClusterID), r.Index, r.StateHash, r.Runs, r.Records)
}

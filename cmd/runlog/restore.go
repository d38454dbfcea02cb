package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/fsm"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/raftlog"
	"github.com/runlog/runlog/raftlog/datadir"
	"github.com/runlog/runlog/raftlog/offline"
	"github.com/runlog/runlog/server"
)

// restoreCmd creates a node of a new cluster. The cluster starts with the state of a backup.
type restoreCmd struct {
	File      string   `arg:"" help:"The backup, or - for standard input."`
	ID        string   `help:"The new node's id." type:"word" required:"" placeholder:"n1"`
	Data      string   `help:"Directory for the new node's data. It must be empty or missing." required:"" placeholder:"DIR"`
	Bootstrap []string `help:"All members of the new cluster, with the same list on each node: n1=RAFT@HTTP,…" type:"word" required:"" placeholder:"MEMBER"`
	LogStore  string   `help:"Raft log store: wal or bolt." enum:"wal,bolt" default:"wal"`

	KeepKeys   bool `help:"Accept the access keys of the backup, also those that were revoked since. Choose this or --forget-keys, the same on all members."`
	ForgetKeys bool `help:"Remove all access keys with their subscriptions and schedules. Use it if the original cluster continues."`
	Paused     bool `help:"Begin with all agents, webhooks and schedules paused, until you run: runlog agents resume --all. Choose this or --resume, the same on all members."`
	Resume     bool `help:"Let open runs, webhooks and schedules go on at once, unless they were paused in the backup. Their effects since the backup happen again."`
}

// checkChoices demands the two decisions for which no default is safe. A backup knows neither which keys were revoked after it,
// nor which work was done.
func (c *restoreCmd) checkChoices() error {
	var open []string
	if c.KeepKeys == c.ForgetKeys {
		open = append(open, "either --keep-keys, with which keys that were revoked since the backup work again, or --forget-keys")
	}
	if c.Paused == c.Resume {
		open = append(open, "either --resume, with which open runs repeat their effects since the backup at once, or --paused")
	}
	if open == nil {
		return nil
	}
	return cli.UsageError("choose " + strings.Join(open, "; and "))
}

// Run checks the backup before it writes anything, and checks the restored state afterwards.
func (c *restoreCmd) Run(ctx context.Context, t *cli.Terminal) error {
	members, err := parseMembers(c.Bootstrap)
	if err != nil {
		return cli.UsageError("--bootstrap: " + err.Error())
	}
	if !slices.ContainsFunc(members, func(m raftlog.Member) bool { return m.ID == c.ID }) {
		return cli.UsageError(fmt.Sprintf("node %s is not in --bootstrap", c.ID))
	}
	if err := c.checkChoices(); err != nil {
		return err
	}
	if name, err := occupied(c.Data); err != nil || name != "" {
		return errors.Join(err, fmt.Errorf("%s contains %s: a backup can only be restored into an empty directory", cli.OneLine(c.Data), cli.OneLine(name)))
	}
	f, release, err := c.open(ctx, t.In)
	if err != nil {
		return err
	}
	defer release()
	// First restore the state. Fatal tells a running node that it must exit, so it does nothing here.
	info, report, err := fsm.RestoreBackup(ctx, f, fsm.Config{Dir: filepath.Join(c.Data, "state"), Fatal: func(error) {}})
	// The node of a secure cluster gets a mark, with which it starts only with --secure. The mark is written before the Raft log,
	// so that a crash cannot leave a node that can start without it.
	if err == nil && info.WasSecure() {
		err = server.MarkSecure(c.Data)
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w", cli.OneLine(c.File), err)
	}
	// Then create a Raft log that continues at the index of the backup, with the new members. Record where the cluster comes from.
	id := c.newClusterID(info.Digest, members)
	err = offline.Seed(offline.SeedConfig{Dir: c.Data, NodeID: c.ID, LogStore: c.LogStore, Members: server.RaftMembers(members),
		ClusterID: id, Index: info.Index, Term: info.Term, ForgetKeys: c.ForgetKeys, Paused: c.Paused})
	if err == nil {
		err = datadir.Origin{ClusterID: id, From: info.ClusterID, Index: info.Index, LogTime: info.LogTime}.Write(c.Data)
	}
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	fmt.Fprintf(t.Out, "restored %d runs, %d events: index %d, state hash %s, as in the backup. The new cluster is %s.\n",
		report.Runs, report.Records, report.Index, report.StateHash, id)
	printArchived(t.Out, &info)
	c.printOpenRuns(t.Out, &info)
	return c.printAccess(t.Out, &info)
}

// open returns the backup as a file, because it is read twice. It copies a pipe to a temporary file without a name, so that
// a killed process leaves no copy of the data.
func (c *restoreCmd) open(ctx context.Context, stdin io.Reader) (f *os.File, release func(), err error) {
	if c.File != "-" {
		f, err = os.Open(c.File)
		return f, func() { f.Close() }, err
	}
	if f, ok := stdin.(*os.File); ok {
		if cli.IsScreen(f) {
			return nil, nil, cli.UsageError("standard input is a terminal: add < FILE")
		}
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return f, func() {}, nil
		}
	}
	if f, err = os.CreateTemp("", "runlog-restore-*"); err != nil {
		return nil, nil, err
	}
	if err = os.Remove(f.Name()); err == nil {
		pipe := cli.Interruptible(stdin)
		defer context.AfterFunc(ctx, func() { pipe.Close() })()
		_, err = io.Copy(f, pipe)
	}
	if err = cmp.Or(ctx.Err(), err); err != nil {
		f.Close()
		return nil, nil, fmt.Errorf("restore: copy standard input: %w", err)
	}
	return f, func() { f.Close() }, nil
}

// printArchived says whether a backup needs the archive.
func printArchived(w io.Writer, info *stored.BackupInfo) {
	if info.ArchivedRuns > 0 {
		fmt.Fprintf(w, "The events of %s are not in this file, but in the archive. The new cluster needs the same --archive.\n",
			cli.Plural(info.ArchivedRuns, "archived run"))
	}
}

// printOpenRuns says what the restored cluster does when it starts.
func (c *restoreCmd) printOpenRuns(w io.Writer, info *stored.BackupInfo) {
	open := cli.Plural(info.OpenRuns, "open run")
	if c.Paused || info.Paused {
		fmt.Fprintf(w, "The cluster is paused, with %s. It gives no run to a host, sends no webhook and fires no schedule until \"runlog agents resume --all\".\n", open)
	} else {
		fmt.Fprintf(w, "%s will go on when the cluster starts, and so will webhooks and schedules.\n", open)
	}
	if info.OpenRuns > 0 {
		fmt.Fprintln(w, "The steps of open runs since the backup run again, also those with repeat: false.")
	}
}

// printAccess says who can use the restored cluster.
func (c *restoreCmd) printAccess(w io.Writer, info *stored.BackupInfo) error {
	if info.WasSecure() {
		fmt.Fprintln(w, "The backup is of a secure cluster. This node starts only with --secure.")
	}
	if len(info.Keys) == 0 {
		return nil
	}
	count := cli.Plural(uint64(len(info.Keys)), "access key")
	if c.ForgetKeys {
		fmt.Fprintf(w, "--forget-keys removes %s.\n", count)
		return nil
	}
	fmt.Fprintf(w, "\nThe new cluster accepts %s of the backup, even if you revoked or rotated a key after the backup:\n\n", count)
	table := newKeyTable(w)
	for _, k := range info.Keys {
		table.add(k.ID, k.Name, k.ExpiresAt, k.Grants)
	}
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nRevoke such keys again with \"runlog key revoke\". To remove all keys, restore each member into an empty directory with --forget-keys.")
	return nil
}

// occupied returns the name of an entry of the directory, or "" if the directory is empty or missing. It
// ignores the lost+found of a new volume.
func occupied(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	for _, e := range entries {
		if e.Name() != "lost+found" {
			return e.Name(), nil
		}
	}
	return "", err
}

// newClusterID computes the id of the restored cluster. The nodes are restored one by one and must get the same
// id without talking to each other. The id must differ from that of the original cluster.
func (c *restoreCmd) newClusterID(digest uint64, members []raftlog.Member) string {
	list := make([]string, len(members))
	for i, m := range members {
		list[i] = m.ID + "=" + m.Raft + "@" + m.HTTP
	}
	slices.Sort(list)
	text := fmt.Appendf(nil, "runlog restore %016x %s", digest, strings.Join(list, ","))
	// These two flags change the state. So they change the id too, and nodes that were restored with different flags cannot form
	// one cluster.
	if c.ForgetKeys {
		text = append(text, " without keys"...)
	}
	if c.Paused {
		text = append(text, " paused"...)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:16])
}

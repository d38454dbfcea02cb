package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/runlog/runlog/cmd/runlog/internal/cli"
	"github.com/runlog/runlog/fsm/stored"
)

// backupCmd copies the cluster's state into a file.
type backupCmd struct {
	cli.Connection
	Output string `short:"o" env:"-" help:"The file to write. Default: standard output." default:"-" placeholder:"FILE"`
}

// Run writes the backup. An output file gets its name only when it is complete and checked.
func (c *backupCmd) Run(ctx context.Context, t *cli.Terminal) (err error) {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	body, err := cl.Backup(ctx)
	if err != nil {
		return err
	}
	defer body.Close()
	if c.Output == "-" {
		_, err = io.Copy(t.Out, body)
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(c.Output), filepath.Base(c.Output)+".part-*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close(), os.RemoveAll(f.Name())) }()
	if _, err := io.Copy(f, body); err != nil {
		return fmt.Errorf("backup: the stream ended early: %w", err)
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
	fmt.Fprintf(t.Err, "%s: %s\n", cli.OneLine(c.Output), describe(info))
	return nil
}

func describe(i stored.BackupInfo) string {
	return fmt.Sprintf("cluster %s, index %d, state hash %s, %d run ids", cli.OneLine(i.ClusterID), i.Index, cli.OneLine(i.StateHash), i.Runs)
}

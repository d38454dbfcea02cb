package fsm

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/runlog/runlog/fsm/stored"
)

// Backups of the whole state, and their restore into an empty directory.

// Backup writes the state as of the call, or a later one. The backup does not say whether the cluster is secure. It
// includes the events of archived runs. So Backup needs the archive, but a restore of the backup does not. Backup fails
// if [Machine.Restore] or [Machine.Close] is called meanwhile. They do not wait for w.
func (m *Machine) Backup(ctx context.Context, w io.Writer) error { return m.BackupNoting(ctx, w, nil) }

// BackupNoting is like [Machine.Backup], and also records in the backup's header whether the cluster is secure. nil means that
// this is not known: see [stored.BackupInfo.Secure].
func (m *Machine) BackupNoting(ctx context.Context, w io.Writer, secure *bool) error {
	return m.backup(ctx, w, secure, true)
}

// Base writes a base, which is the copy of the state from which the continuous backup in the archive continues. It is like
// [Machine.BackupNoting], but instead of the events of an archived run it has only a pointer to them. So it does not read
// the archive.
func (m *Machine) Base(ctx context.Context, w io.Writer, secure *bool) error {
	return m.backup(ctx, w, secure, false)
}

func (m *Machine) backup(ctx context.Context, w io.Writer, secure *bool, withEvents bool) error {
	err := m.streamState(ctx, w, func(ctx context.Context, st *stored.Store, w io.Writer) error {
		// The header of the backup stays in this buffer until the first read from the archive has succeeded. So if the archive
		// is down, nothing has reached w yet, and the caller can still respond with an error instead of a truncated backup.
		out := bufio.NewWriter(w)
		var read stored.BlockReader
		if withEvents {
			read = func(ctx context.Context, blocks []Block) ([][]byte, error) {
				contents, err := m.state.ReadBlocks(ctx, st, blocks)
				if err != nil {
					return nil, err
				}
				return contents, out.Flush()
			}
		}
		if err := st.BackupReading(ctx, out, m.Roster().Level, secure, read); err != nil {
			return err
		}
		return out.Flush()
	})
	if err != nil {
		return fmt.Errorf("fsm: backup: %w", err)
	}
	return nil
}

// RestoreBackup writes the state of a backup to cfg.Dir, which must be empty or not exist. It checks the backup before
// it writes anything, and the new state at the end.
func RestoreBackup(ctx context.Context, f *os.File, cfg Config) (stored.BackupInfo, stored.Report, error) {
	info, err := stored.CheckBackup(f)
	if err != nil {
		return info, stored.Report{}, err
	}
	if entries, err := filepath.Glob(filepath.Join(cfg.Dir, "*")); err != nil || len(entries) > 0 {
		return info, stored.Report{}, fmt.Errorf("directory %s is not empty", cfg.Dir)
	}
	_, export, err := stored.OpenBackup(f)
	if err != nil {
		return info, stored.Report{}, err
	}
	m, err := Open(cfg)
	if err != nil {
		return info, stored.Report{}, err
	}
	err = m.Restore(io.NopCloser(export))
	// The backup's header lacks these fields, so they come from the restored state.
	info.Keys, info.ArchivedRuns = m.AccessKeys(), m.Archive().Runs
	info.OpenRuns, info.Paused = uint64(len(m.state.OpenRuns.BySID)), m.Agents().Paused
	if cerr := m.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return info, stored.Report{}, err
	}
	report, err := stored.VerifyState(ctx, cfg.Dir)
	if err == nil && (report.Index != info.Index || report.StateHash != info.StateHash) {
		err = fmt.Errorf("%w: restored to index %d with hash %s, the backup says %d with %s", stored.ErrDamaged, report.Index, report.StateHash, info.Index, info.StateHash)
	}
	return info, report, err
}

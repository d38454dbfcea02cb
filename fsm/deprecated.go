package fsm

import (
	"context"
	"io"
	"os"

	"github.com/runlog/runlog/fsm/stored"
)

// Names that have moved to package stored. They stay here for existing importers.

// ErrDamaged says that stored state cannot be trusted.
//
// Deprecated: Use [stored.ErrDamaged].
var ErrDamaged = stored.ErrDamaged

// BackupInfo describes a backup.
//
// Deprecated: Use [stored.BackupInfo].
type BackupInfo = stored.BackupInfo

// Report describes a state that was checked.
//
// Deprecated: Use [stored.Report].
type Report = stored.Report

// CheckBackup reads a whole backup and checks it.
//
// Deprecated: Use [stored.CheckBackup].
func CheckBackup(f *os.File) (BackupInfo, error) { return stored.CheckBackup(f) }

// VerifyExport reads a whole export and checks it.
//
// Deprecated: Use [stored.VerifyExport].
func VerifyExport(r io.Reader) error { return stored.VerifyExport(r) }

// VerifyState reads the whole state of a stopped node and checks it.
//
// Deprecated: Use [stored.VerifyState].
func VerifyState(ctx context.Context, dir string) (Report, error) {
	return stored.VerifyState(ctx, dir)
}

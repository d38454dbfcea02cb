package badgerdb

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
)

// badgerLog is the logger that Badger calls. Some events in Badger show only in its log, so the logger has three jobs:
//
//   - It forwards Badger's warnings and errors. Harmless ones and all other messages get the level Debug.
//   - It records a failed sync of the value log, for which Badger returns no error. See [badgerLog.synced].
//   - It slows down compactions, by blocking the goroutine that reports a finished table. See [throttle].
type badgerLog struct {
	log      *slog.Logger
	unsynced atomic.Pointer[error]    // the first failed sync, or nil
	throttle atomic.Pointer[throttle] // nil while the database is being opened
}

// unsyncedValues is in the message with which Badger reports that it could not sync the value log. Badger returns no
// error and continues.
const unsyncedValues = "Error while curlf sync"

// Errorf implements badger.Logger. It also records a failed sync of the value log.
func (l *badgerLog) Errorf(f string, a ...any) {
	err := fmt.Errorf("badger: "+strings.TrimSpace(f), a...)
	if strings.HasPrefix(f, unsyncedValues) {
		l.unsynced.CompareAndSwap(nil, &err)
	}
	level := slog.LevelError
	if strings.HasPrefix(f, "Unable to read: Key") || strings.HasPrefix(f, "Key: ") {
		// Badger could not read a value. Either it has just moved the value to a new file, and our function [Sealed] looks it up
		// again. Or the value is damaged, and its reader reports that.
		level = slog.LevelDebug
	}
	l.log.Log(context.Background(), level, err.Error())
}

// Warningf implements badger.Logger.
func (l *badgerLog) Warningf(f string, a ...any) {
	level := slog.LevelWarn
	if strings.Contains(f, "might be too small") || strings.HasPrefix(f, "Cache life expectancy") {
		// Badger advises a larger block cache. That cache serves only the few reads of old records, so it is small on purpose.
		level = slog.LevelDebug
	}
	l.log.Log(context.Background(), level, "badger: "+fmt.Sprintf(f, a...))
}

// Infof implements badger.Logger.
func (l *badgerLog) Infof(f string, a ...any) { l.log.Debug("badger: " + fmt.Sprintf(f, a...)) }

// Debugf implements badger.Logger. It can block: Badger reports each table that a compaction has filled, on the goroutine of
// that compaction. Waiting here is the only way to limit the speed of compactions, which would otherwise slow down appends.
func (l *badgerLog) Debugf(f string, a ...any) {
	l.log.Debug("badger: " + fmt.Sprintf(f, a...))
	if keys, ok := keysOfTable(f, a); ok {
		if p := l.throttle.Load(); p != nil {
			p.wait(keys)
		}
	}
}

// synced returns an error if committed data may be missing in the value log.
func (l *badgerLog) synced() error {
	if err := l.unsynced.Load(); err != nil {
		return fmt.Errorf("the value log is not on disk: %w", *err)
	}
	return nil
}

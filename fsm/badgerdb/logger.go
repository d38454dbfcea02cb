package badgerdb

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
)

// badgerLog forwards Badger's warnings and errors. All other messages get the level Debug.
type badgerLog struct {
	log      *slog.Logger
	unsynced atomic.Pointer[error]
	throttle atomic.Pointer[throttle] // nil while the database is being opened
}

// unsyncedValues is in the message with which Badger reports that it could not sync the value log. Badger returns no
// error and continues.
const unsyncedValues = "Error while curlf sync"

// Errorf implements badger.Logger.
func (l *badgerLog) Errorf(f string, a ...any) {
	err := fmt.Errorf("badger: "+strings.TrimSpace(f), a...)
	if strings.HasPrefix(f, unsyncedValues) {
		l.unsynced.CompareAndSwap(nil, &err)
	}
	level := slog.LevelError
	if strings.HasPrefix(f, "Unable to read: Key") || strings.HasPrefix(f, "Key: ") {
		level = slog.LevelDebug // the value was moved in the meantime, or it is damaged, which its reader detects: see [Sealed]
	}
	l.log.Log(context.Background(), level, err.Error())
}

// Warningf implements badger.Logger.
func (l *badgerLog) Warningf(f string, a ...any) {
	level := slog.LevelWarn
	if strings.Contains(f, "might be too small") || strings.HasPrefix(f, "Cache life expectancy") {
		level = slog.LevelDebug // about the block cache, which is only for the few reads of old records
	}
	l.log.Log(context.Background(), level, "badger: "+fmt.Sprintf(f, a...))
}

// Infof implements badger.Logger.
func (l *badgerLog) Infof(f string, a ...any) { l.log.Debug("badger: " + fmt.Sprintf(f, a...)) }

// Debugf implements badger.Logger.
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

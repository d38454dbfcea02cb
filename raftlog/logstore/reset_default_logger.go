package logstore

import (
	"fmt"
	"log"
	"os"
)

// raft-wal imports capnslog, whose init redirects the standard logger, and with it the default of slog. That logger belongs
// to the program, so it gets its defaults back. Settings that a package has made since then stay.
func init() {
	if fmt.Sprintf("%T", log.Writer()) != "capnslog.packageWriter" {
		return
	}
	log.SetOutput(os.Stderr)
	if log.Flags() == 0 {
		log.SetFlags(log.LstdFlags)
	}
}

package archive

import (
	"encoding/hex"
	"path"
	"strconv"
	"strings"

	"github.com/runlog/runlog/event/command"
)

// Keys in the folder of a cluster.
const (
	ownerKey   = "owner" // has the token with which a leader marks the folder as its cluster's
	packFolder = "packs/"
)

// trialKey returns the key of an object that exists for a moment when the archive is switched on. Each node has its own, because
// a former leader can still be in its trial, and would delete the object of the new one.
func trialKey(node string) string { return "trial-" + hex.EncodeToString([]byte(node)) }

// packKey returns the key of a pack in the folder of the cluster that wrote it.
func packKey(id command.PackID) string { return packFolder + id.Name() }

// packPath returns the key of a pack in the whole store.
func packPath(id command.PackID) string { return id.Cluster + "/" + packKey(id) }

// termOf returns the term of the leader that wrote a pack or a file of a table. Their keys end with <term>-<number> and
// <term>-<number>.parquet. ok is false if no leader writes such a key.
func termOf(key string) (term uint64, ok bool) {
	first, second, _ := strings.Cut(strings.TrimSuffix(path.Base(key), ".parquet"), "-")
	term, errTerm := strconv.ParseUint(first, 10, 64)
	_, errNumber := strconv.ParseUint(second, 10, 64)
	return term, errTerm == nil && errNumber == nil
}

package badgerdb

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dgraph-io/badger/v4"
)

// Badger counts the unused bytes of each file of the value log when it merges tables. It rewrites only files with such
// bytes. The counts are in discardFile: pairs of a file's number and its count, 8 bytes each, up to the number 0.
const discardFile = "DISCARD"

// filesWithUnusedValues returns the paths of the value log's files that have a count.
func filesWithUnusedValues(dir string) (map[string]bool, error) {
	b, err := os.ReadFile(filepath.Join(dir, discardFile))
	paths := make(map[string]bool)
	for ; len(b) >= 16 && binary.BigEndian.Uint64(b) != 0; b = b[16:] {
		if binary.BigEndian.Uint64(b[8:]) > 0 {
			paths[filepath.Join(dir, fmt.Sprintf("%06d.vlog", binary.BigEndian.Uint64(b)))] = true
		}
	}
	return paths, err
}

// countOrphans prepares the cleanup after a killed process. Badger writes a value to the value log before it writes the key.
// So after a kill, the last files can have orphans: values without a key. No merge ever counts those as unused, so Badger
// might never rewrite these files. countOrphans therefore adds one unused byte to the counts of the last two files. Badger
// must not be open.
func countOrphans(opt badger.Options) error {
	if opt.InMemory || opt.ReadOnly {
		return nil
	}
	// A clean close removes the logs of the memtables. So without them, the last process was not killed.
	if memTables, _ := listFiles(opt.Dir, "*.mem"); len(memTables) == 0 {
		return nil // if the directory cannot be read, Badger says so
	}
	paths, err := listFiles(opt.Dir, "*.vlog")
	if err != nil {
		return err
	}
	var numbers []uint32
	for _, path := range paths {
		if n, err := strconv.ParseUint(strings.TrimSuffix(filepath.Base(path), ".vlog"), 10, 32); err == nil {
			numbers = append(numbers, uint32(n))
		}
	}
	slices.Sort(numbers)
	counts, err := badger.InitDiscardStats(opt)
	if err != nil {
		return err
	}
	for _, n := range numbers[max(0, len(numbers)-2):] { // the write that fills a file also starts the next one
		counts.Update(n, 1)
	}
	return counts.Close(-1) // -1: do not truncate the file
}

package badgerdb

import (
	"math/rand/v2"
	"os"
	"path/filepath"
)

// A memtable has Badger's newest writes in memory, and a log (a *.mem file) has them on disk. This file chooses its size.
//
// A node writes a full memtable to a table and merges it with others. Appends are slower meanwhile, because this work keeps
// two processors busy. With small memtables, it takes a fraction of a second each time.
//
// All nodes of a cluster write the same data. If their memtables had the same size, all nodes would write full
// memtables to disk in the same second, and a majority would be slow at the same time. So each node has its own size,
// between these two.
//
// The size also determines Badger's limits for a transaction: its bytes may be 15 % of the size, and it may have one key for
// each 96 of these bytes. Values in the value log count only a few bytes each.
const (
	leastMemTable = 12 << 20
	mostMemTable  = 16 << 20
	memTableStep  = 64 << 10

	// largestMemTable is the largest size in earlier versions. Logs that they left may not fit into a smaller memtable.
	largestMemTable = 64 << 20
)

// memTableSize chooses the size of a directory's memtables. Usually the size is random. But a killed process leaves the logs
// of its memtables, and their content must fit into the new memtables. In that case, it returns the size of the old ones.
//
// large is true if the old size cannot be told from a log, so that the log may not fit. Then the directory must first be
// opened with largestMemTable.
func memTableSize(dir string) (size int64, large bool, err error) {
	if dir != "" { // otherwise the database is only in memory
		paths, err := filepath.Glob(filepath.Join(dir, "*.mem"))
		if err != nil {
			return 0, false, err
		}
		for _, path := range paths {
			info, err := os.Stat(path)
			if err != nil {
				return 0, false, err
			}
			oldSize, known := memTableSizeOfLog(info.Size())
			size, large = max(size, oldSize), large || !known
		}
	}
	if size == 0 || large {
		size = leastMemTable + memTableStep*rand.Int64N((mostMemTable-leastMemTable)/memTableStep+1)
	}
	return size, large, nil
}

// memTableSizeOfLog returns the size of the memtable to which a log of that many bytes belongs. Badger creates a log with
// twice the size of its memtable. But when Badger opens a log again, it truncates the log to its content, and then the size
// of the memtable is not known. For a log that is so small that it fits into every memtable, the result is (0, true).
func memTableSizeOfLog(logBytes int64) (size int64, known bool) {
	if logBytes <= leastMemTable/2 { // in memory, short keys need up to twice as much
		return 0, true
	}
	size = logBytes / 2
	// The log was not truncated if its half is one of the sizes that memTableSize can choose.
	return size, logBytes%(2*memTableStep) == 0 && size >= leastMemTable && size <= mostMemTable
}

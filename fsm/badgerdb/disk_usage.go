package badgerdb

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Bytes returns the size of the tables and the value log on disk.
func (db *DB) Bytes() (sum int64) {
	for _, l := range db.Levels() {
		sum += l.Size
	}
	return sum + db.ValueLogBytes()
}

// ValueLogBytes returns the size of the value log on disk, or 0 for a database in memory. It counts allocated blocks, because
// Badger creates the current file with a length far beyond its content.
func (db *DB) ValueLogBytes() (sum int64) {
	if db.dir == "" {
		return 0
	}
	paths, err := filepath.Glob(filepath.Join(db.dir, "*.vlog"))
	if err != nil {
		return 0
	}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil { // the file may have been removed
			sum += onDisk(info)
		}
	}
	return sum
}

func onDisk(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Blocks * 512 // stat(2): always units of 512 bytes
	}
	return info.Size()
}

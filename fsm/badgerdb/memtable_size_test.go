package badgerdb

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// TestMemTableSize: logs of a killed process fit into the memtables, or the directory is opened with the largest size.
func TestMemTableSize(t *testing.T) {
	t.Parallel()
	const any = 0
	for _, c := range []struct {
		name  string
		logs  []int64 // bytes
		size  int64
		large bool
	}{
		{"no log", nil, any, false},
		{"the same size", []int64{2 * 13 << 20}, 13 << 20, false},
		{"two sizes", []int64{2 * 13 << 20, 2 * 15 << 20}, 15 << 20, false},
		{"next to nothing, cut", []int64{5000}, any, false},
		{"full, cut", []int64{12<<20 + 77}, any, true},
		{"small keys, cut", []int64{9 << 20}, any, true},
		{"32 MiB, as all had once", []int64{2 * 32 << 20}, any, true},
		{"27 to 36 MiB, as they had after that", []int64{2 * 30 << 20}, any, true},
		{"the largest of all", []int64{2 * largestMemTable}, any, true},
	} {
		dir := t.TempDir()
		for n, size := range c.logs {
			path := filepath.Join(dir, fmt.Sprintf("%05d.mem", n+1))
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Truncate(path, size); err != nil {
				t.Fatal(err)
			}
		}
		size, large, err := memTableSize(dir)
		if err != nil || large != c.large || size < leastMemTable || size > mostMemTable || c.size != any && size != c.size {
			t.Errorf("%s: %d, %t, %v", c.name, size, large, err)
		}
	}
}

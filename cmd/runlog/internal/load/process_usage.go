package load

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// CPU returns the processor time that a process has used. It is 0 if it is unknown.
func CPU(pid int) time.Duration {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0
	}
	_, fields, _ := strings.Cut(string(b), ") ") // the name of the program can contain spaces
	var user, system int64
	// Fields 11 and 12 after the name, counted from 0, are utime and stime, in ticks of the clock: see proc(5).
	if f := strings.Fields(fields); len(f) > 12 {
		_, _ = fmt.Sscan(f[11], &user) // the kernel writes numbers
		_, _ = fmt.Sscan(f[12], &system)
	}
	return time.Duration(user+system) * time.Second / ticksPerSecond
}

// DiskBytes returns the space that the files of a directory take.
func DiskBytes(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // the node has just deleted it
		}
		if info, err := d.Info(); err == nil {
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				bytes += stat.Blocks * 512 // stat(2) counts blocks of 512 bytes
			}
		}
		return nil
	})
	return bytes
}

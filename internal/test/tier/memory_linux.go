package tier

import (
	"flag"
	"os"

	"golang.org/x/sys/unix"
)

// FilesInMemory puts the temporary files of a package's tests into memory, if the machine has room. Call it from TestMain.
// Nodes sync each write, which takes much of a test's time. make soak and benchmarks keep the disk, and so does a TMPDIR
// that is set.
func FilesInMemory() {
	const dir, needed = "/dev/shm", 3 << 30
	flag.Parse()
	if Soak || flag.Lookup("test.bench").Value.String() != "" || os.Getenv("TMPDIR") != "" {
		return
	}
	var fs unix.Statfs_t
	if unix.Access(dir, unix.W_OK) != nil || unix.Statfs(dir, &fs) != nil {
		return
	}
	if fs.Flags&unix.ST_NOEXEC != 0 || fs.Bavail*uint64(fs.Bsize) < needed { // some tests build programs
		return
	}
	if err := os.Setenv("TMPDIR", dir); err != nil {
		panic(err)
	}
}

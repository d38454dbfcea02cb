package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/runlog/runlog/internal/diskspace"
)

// This file checks the machine of a node: the limit of open files, the certificates, the disk and the ports. Each check adds its
// findings to a report. The arguments of r.add are the severity, the subject, the command or advice that helps, and the message.

// fewFiles is the number of open files below which readers soon have to wait.
const fewFiles = 4096

// OpenFiles checks how many files and connections the process may have open.
func OpenFiles(r *Report, limit int) {
	if limit < fewFiles {
		r.add(Warning, "open files", "set LimitNOFILE=65536 in the systemd unit, or run: ulimit -n 65536",
			"only %d files and connections can be open at once, and each reader needs one", limit)
		return
	}
	r.ok("open files", "%d files and connections can be open at once", limit)
}

// renewWithin is how long before its end a certificate should be renewed.
const renewWithin = 30 * 24 * time.Hour

// Certificates checks when the certificates of a node expire. expires has the first end in each file.
func Certificates(r *Report, expires map[string]time.Time, now time.Time) {
	for _, file := range slices.Sorted(maps.Keys(expires)) {
		const next = "runlog secure pki, then copy the new folders to the nodes"
		switch left := expires[file].Sub(now); {
		case left <= 0:
			r.add(Problem, "certificates", next, "%s has expired on %s", file, expires[file].Format(time.DateOnly))
		case left < renewWithin:
			r.add(Warning, "certificates", next, "%s expires on %s", file, expires[file].Format(time.DateOnly))
		default:
			r.ok("certificates", "%s is valid until %s", file, expires[file].Format(time.DateOnly))
		}
	}
}

// The times of a durable write above which a disk is slow, and too slow for a cluster.
const (
	slowSync    = 10 * time.Millisecond
	tooSlowSync = 500 * time.Millisecond
)

// Disk checks the disk of a data directory, which need not exist yet: its kind, its free space and the time of a durable
// write. marks are the free bytes below which the disk counts as low or full. sync measures the time of a write in a directory.
func Disk(r *Report, dir string, marks diskspace.Marks, sync func(dir string) (time.Duration, error)) {
	dir, err := existing(dir)
	if err != nil {
		r.add(Problem, "disk", "ls -ld "+dir, "%v", err)
		return
	}
	if kind := fileSystemProblem(dir); kind != "" {
		r.add(Warning, "disk", "df -T "+dir, "%s is on %s", dir, kind)
	}
	space, err := diskspace.New(dir, marks)
	if err != nil {
		r.add(Problem, "disk", "df -h "+dir, "%v", err)
		return
	}
	free := space.Read()
	switch free.Level {
	case diskspace.Full:
		r.add(Problem, "disk space", "df -h "+dir, "%d MiB are free. Below %d MiB the node closes its files and waits", free.Free>>20, free.Full>>20)
		return
	case diskspace.Low:
		r.add(Warning, "disk space", "df -h "+dir, "%d MiB are free. Below %d MiB the cluster may reject appends", free.Free>>20, free.Low>>20)
	default:
		r.ok("disk space", "%d MiB are free", free.Free>>20)
	}
	took, err := sync(dir)
	switch next := "runlog bench floor --data " + dir; {
	case errors.Is(err, fs.ErrPermission):
		r.add(Warning, "disk speed", "run this command as the user of the node, for example with: sudo -u runlog", "not measured: %v", err)
	case err != nil:
		r.add(Problem, "disk speed", "dmesg | tail", "%v", err)
	case took > tooSlowSync:
		r.add(Problem, "disk speed", next, "a durable write takes %s. The node stops when one takes 3 s", round(took))
	case took > slowSync:
		r.add(Warning, "disk speed", next, "a durable write takes %s, and each append waits for at least two of them", round(took))
	default:
		r.ok("disk speed", "a durable write takes %s", round(took))
	}
}

func round(d time.Duration) time.Duration { return d.Round(10 * time.Microsecond) }

// existing returns the directory, or the nearest one above it that exists.
func existing(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return dir, err
	}
	for {
		info, err := os.Stat(dir)
		switch {
		case err == nil && !info.IsDir():
			return dir, fmt.Errorf("%s is not a directory", dir)
		case err == nil:
			return dir, nil
		case !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir):
			return dir, err
		}
		dir = filepath.Dir(dir)
	}
}

// Listen checks that a node which is not running can listen on the address of a flag.
func Listen(r *Report, flag, addr string) {
	l, err := net.Listen("tcp", addr)
	_, port, _ := net.SplitHostPort(addr) // the flag was checked
	switch {
	case err == nil:
		l.Close()
		r.ok(flag, "%s is free", addr)
	case errors.Is(err, syscall.EADDRINUSE):
		r.add(Problem, flag, "ss -ltnp sport = :"+port, "another program uses %s", addr)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		r.add(Problem, flag, "ip addr", "%s is not an address of this machine. Listen on 0.0.0.0:%s and set %s", addr, port, "--advertise-"+flag[len("--"):])
	default:
		r.add(Problem, flag, "ip addr", "%v", err)
	}
}

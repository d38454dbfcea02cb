package durable

import (
	"errors"
	"os"
	"syscall"
)

// SyncData makes a file's data durable, and only the metadata that are needed to read it.
func SyncData(f File) error {
	for {
		if err := syscall.Fdatasync(int(f.Fd())); !errors.Is(err, syscall.EINTR) {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

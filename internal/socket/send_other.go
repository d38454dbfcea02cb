//go:build !linux

package socket

import "syscall"

// Send writes to a socket that does not block.
func Send(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }

package socket

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Send writes to a socket that does not block. It costs less than [unix.Write]: the kernel leaves out its checks for
// files, and the Go runtime does not prepare for a wait. [unix.Sendto] does not say how much it has written.
func Send(fd uintptr, b []byte) (int, error) {
	n, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)),
		unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, 0, 0)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

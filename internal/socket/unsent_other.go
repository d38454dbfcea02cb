//go:build !linux

package socket

import "net"

// LimitUnsent limits the bytes that the kernel has taken from the program and not sent yet. Here the bytes on their way count, too.
func LimitUnsent(c *net.TCPConn) error { return c.SetWriteBuffer(kernelBytes) }

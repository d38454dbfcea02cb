// Package freeport provides TCP ports for processes that start later and may restart.
//
// The usual method is to listen on port 0 and close the listener. The kernel may then give this port to an
// outgoing connection before the process starts. The ports of this package are below the range that Linux and
// macOS use for outgoing connections. They are divided into blocks, and each process reserves its own blocks,
// as in Consul's freeport.
package freeport

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
)

const (
	first     = 10_240
	blockSize = 256
	blocks    = 84 // up to 31,744
)

// reserved has the blocks of this process. It keeps all ports that it took until it ends.
var reserved struct {
	sync.Mutex
	locks []net.Listener // one listener on the first port of each block; they are kept here because a garbage-collected listener is closed
	next  int            // the next port to try in the newest block
	end   int            // the port after that block
}

// Take returns the first of n free consecutive ports, at most 255. No other caller gets these ports while this
// process is running.
func Take(n int) (int, error) {
	if n < 1 || n >= blockSize {
		return 0, fmt.Errorf("%d ports in a row: not between 1 and %d", n, blockSize-1)
	}
	reserved.Lock()
	defer reserved.Unlock()
	for {
		if reserved.next+n > reserved.end {
			if err := takeBlock(); err != nil {
				return 0, err
			}
		}
		port := reserved.next
		reserved.next += n
		if free(port, n) {
			return port, nil
		}
	}
}

// Addr returns an address of the loopback interface with a port from [Take].
func Addr() (string, error) {
	port, err := Take(1)
	return addr(port), err
}

func addr(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// takeBlock reserves the next free block. The process that listens on the first port of a block owns it.
func takeBlock() error {
	for i := range blocks {
		// The process id chooses the first block to try, so that processes seldom compete for the same one.
		port := first + (os.Getpid()+i)%blocks*blockSize
		if l, err := net.Listen("tcp", addr(port)); err == nil {
			reserved.locks, reserved.next, reserved.end = append(reserved.locks, l), port+1, port+blockSize
			return nil
		}
	}
	return errors.New("no free ports: other processes hold all of them")
}

func free(port, n int) bool {
	for i := range n {
		l, err := net.Listen("tcp", addr(port+i))
		if err != nil {
			return false
		}
		l.Close()
	}
	return true
}

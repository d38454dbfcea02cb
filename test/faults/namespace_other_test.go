//go:build e2e && !linux

package faults

import (
	"errors"
	"net/netip"
)

var errLinux = errors.New("namespaces and packet filters are Linux's")

func isolate() (int, error) { return 0, errLinux }
func furnish() error        { return errLinux }

type cut struct {
	from, to netip.Addr
	oneIn    uint32
	above    uint16 // only packets with more bytes are dropped
}

func sever(...cut) error { return errLinux }

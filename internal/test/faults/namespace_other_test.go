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
}

func sever(...cut) error { return errLinux }

//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package dirlock

import "os"

// flock does nothing, because this system has no lock that ends with the process. The stores have their own
// locks.
func flock(*os.File) (bool, error) { return true, nil }

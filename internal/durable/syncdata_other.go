//go:build !linux

package durable

// SyncData syncs the whole file, because this system has no call for the data alone.
func SyncData(f File) error { return f.Sync() }

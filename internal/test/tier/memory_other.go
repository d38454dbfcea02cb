//go:build !linux

package tier

// FilesInMemory does nothing, because this system has no file system in memory at a known path.
func FilesInMemory() {}

//go:build !linux

package doctor

// unfit returns "", because this system does not number its file systems.
func unfit(string) string { return "" }

//go:build !linux

package doctor

// fileSystemProblem returns "", because this system does not number its file systems.
func fileSystemProblem(string) string { return "" }

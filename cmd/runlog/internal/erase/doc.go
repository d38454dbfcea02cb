// Package erase is the work of `runlog erase`. It deletes threads (threads.go) and streams (streams.go), follows the erasure of
// their content (progress.go), and reports what it could not reach (report.go).
package erase

// Package stats reads all pages of statistics for `runlog stats`, and prints their sum as tables or as CSV.
//
// Begin with [Report].
package stats

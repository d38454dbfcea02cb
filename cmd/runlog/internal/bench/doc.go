// Package bench has the commands of runlog bench, one in each file. Package load sends their requests.
package bench

// Package absent tells a writer how to create the run or stream that its append has not found.
package absent

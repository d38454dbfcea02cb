// Package pipes has connections in memory. A goroutine that waits for a socket or a file stops the time of a
// testing/synctest bubble. One that waits for these connections does not.
package pipes

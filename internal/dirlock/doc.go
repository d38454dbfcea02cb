// Package dirlock lets only one process use a data directory.
package dirlock

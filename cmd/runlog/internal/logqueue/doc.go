// Package logqueue keeps a process working while nobody reads its log.
package logqueue

// Package cli has what the commands share: the terminal, the flags for a connection, configuration files, input of
// events, and output that is safe to print.
package cli

// Command steps compares the speed of steps with that of DBOS on PostgreSQL on this machine, and measures a takeover. It
// is a module of its own, so that runlog does not depend on DBOS. go.work connects it with the client of this checkout.
//
//	go run . [-rounds N] [-duration D] [-runlog BINARY] [-write PAGE]
//
// It needs the programs initdb and postgres, in PATH or where Debian installs them. Each measurement starts new servers
// on free loopback ports, and nothing else runs meanwhile.
package main

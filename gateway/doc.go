// Package gateway serves runlog's HTTP API. This package has the router ([Gateway]), its configuration, and the HTTP
// server ([NewServer]). resource_wiring.go connects the parts of the API to the node. Each part is a package with its routes,
// its handlers and the small interfaces that it needs:
//
//   - appends: appends to runs
//   - runs: runs and their projections
//   - tail: the events of a run, stored and live; the stream of changes
//   - threads: the runs of one conversation
//   - leases: the leases of runs, and locks
//   - claims: ready runs for hosts
//   - waits: what a run waits for: a time, its inbox, or its children
//   - schedules: runs that the leader creates at fixed times
//   - search: searches and statistics
//   - skip: the clock of a test node
//   - agents: the settings of agents, and their pauses
//   - replay: a host's whole stream, sent again
//   - streams: the Durable Streams protocol
//   - admin: health, members, backups, retention and keys
//   - web: the web UI, the manual and the client packages
//
// These packages are shared by all parts:
//
//   - request reads requests; response writes responses, and has one table for all errors
//   - internal/names has the parameters and fields of each route, and reports unknown ones
//   - access checks who sends a request
//   - replica sends writes to the log, and makes reads wait until the state is fresh enough
//   - flow limits what clients can use: memory, open tails, and the time of slow readers
//   - attachment and known leave out the files and the messages that a reader already has
//
// The tests of the API are in internal/apitest.
//
// The [Log] sends each write to the leader, so any node accepts any write. Reads and tails are served from this
// node's own state.
package gateway

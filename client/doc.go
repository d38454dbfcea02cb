// Package client talks to a runlog cluster over HTTP. It appends events, follows runs and reads their
// transcripts, tool calls and states. Package [github.com/runlog/runlog/client/steps] runs an agent so that
// another host can continue it. Its Serve is a loop of [Client.Claim], which gets the runs that wait for a host.
//
// A [Client] knows several servers and uses them as one, because any node can serve any request. It stays with
// the server that responded last and moves to the next one when a request fails. When it retries depends on what
// happened to the request:
//
//   - Nothing was written (no connection, 503, 429): the next server gets the request.
//   - Something may have been written (the connection broke, 504): the client retries only if the request
//     cannot take effect twice. This is true for reads, and for writes with producer headers, an expected
//     offset or an Idempotency-Key.
//   - The server rejected the request: the response is final.
//   - The response is not from runlog, but from a proxy: a 4xx counts as no connection, and any other status as a
//     connection that broke.
//
// A rejected request returns a refusal: the error value of package event that the cluster decided on. So
// errors.Is(err, event.ErrFenced) works on the client, and errors.As gives the details. All other errors
// are [ErrUnavailable], [ErrOutcomeUnknown] or a [*Problem]. If the nodes cannot read an archived run in time,
// the error also matches event.ErrArchiveUnavailable.
//
// Every method takes a context. Without a deadline, a call still gives up after Config.RetryFor. A Client is
// safe for concurrent use.
//
// # Files
//
// Begin with client.go. Then read append.go, a typical call, and http_retries.go, which sends and retries every call. A
// host writes through the [Handle] in host_handle.go. The prefix of a file names its group:
//
//	run_      create, read, follow, search and retry runs
//	thread_   read and follow threads, their prompts and their interrupts
//	append_   write events: one batch, a stream of batches, or a replay
//	host_     what a host does with a run: claim it, write to it, wait, give it back
//	lease_    acquire, renew and release leases and locks
//	job_      the settings of agents, and schedules
//	cluster_  nodes, levels, retention, the archive, erasure
//	access_   credentials, keys, tickets and TLS
//	http_     the transport: choice of a node, retries, errors, proxies, reconnection
//
// plain_streams.go has the calls for Durable Streams that are no runs.
package client

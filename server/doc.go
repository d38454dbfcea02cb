// Package server runs one node of a runlog cluster: the state machine, the replicated log and the HTTP API. [Run] is all
// that a program needs. It repairs damaged data, joins a cluster, delivers webhooks, and suspends the node while the
// disk is full.
//
// [Config] has the settings. [Hooks], [RunWithHooks] and [Open] are for the command runlog and for tests.
//
// The gateway declares what it needs as small interfaces. gateway_adapters.go and gateway_cluster_adapter.go implement them with the node's log
// and its state machine.
package server

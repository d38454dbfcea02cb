// Package connect makes the events for an AG-UI client that joins a run after its start.
//
// Begin with prelude.go. [Prelude] and [CatchUp] bring the client to the state of a transcript. [Joined] then converts each later
// event of the run, so that the published client (npm @ag-ui/client) accepts it and shows what the transcript has.
//
//	event_repair.go     adds what is missing, and drops what the client would reject
//	verifier_mirror.go  tracks what is open in the client, with subagent_owners.go
//	chunks.go           keeps the client's chunk streams in step with those of the run
//	later_snapshots.go  gives the client the transcript's order after a MESSAGES_SNAPSHOT
//	withdrawal.go       makes the client drop a withdrawn message or call
//
// The tests that compare a joined client with the transcript need its reducer, so they are in the folder of package projection.
package connect

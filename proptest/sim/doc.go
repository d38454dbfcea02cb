// Package sim is one simulation for all features. It is not part of the product.
//
// A seed makes programs (see package program), users and faults. Whole nodes and Go hosts then run in virtual time. Hosts and
// users record what they do and see in a history outside runlog, and the laws check only that history.
//
// Every tenth seed has three nodes. Users ask, interrupt, cancel, approve and retry. Hosts are killed at any append or in a
// loop, paused, drained, or crashed by a step. Nodes restart, lose elections or packets, purge runs, forget ids and have
// wrong clocks.
//
// laws_test.go lists all laws, and these are the main ones:
//
//   - Every run ends, and fails only for a reason in its program.
//   - When the cause of a failure is gone, a retry completes.
//   - No effect begins below a cancelled run.
//   - Each effect has one key, no finished step runs again, and each message is received once.
//   - Limits hold, and no wait ends early.
//   - Readers get the transcript of a run without faults.
//   - A consumer that uses Sync and dies now and then has exactly the runs, metadata and transcripts of the cluster.
//
// TestSimulationOfJobs has seeds of its own, because its long waits would make the faults of a working host rare. They add
// tenants, priorities, a backlog and schedules. An operator pauses agents, sets their concurrency, and stops all hosts for
// longer than the window. Every fifth seed has three nodes. The same laws hold, and these too:
//
//   - No job is lost, no host gets a run of a paused agent, and concurrency holds.
//   - Claims keep their order, and no slot stays empty while a run is ready. These two laws check only times without
//     faults.
//   - Each time of a schedule creates at most one run, and none is missed. The schedules use only @every.
//
// Some seeds move to a new cluster through a fresh backup, and all laws hold across that restore. Others end with a drill,
// which restores an old backup in a pause. Nothing may start before the pause ends. Then every run must end, and repeated
// effects must keep their keys.
//
// The first command plays other seeds, and -without call,defer leaves features out. The second one shows programs.
//
//	go test -tags e2e ./proptest/sim -run Simulation -v -first 1000 -seeds 200
//	go run ./proptest/sim/program/print -text -count 3
//
// To add a feature:
//
//  1. Add it to the generator.
//  2. Perform it in interpreter_test.go, or in users_test.go or operator_test.go if a person does it. A fault goes into
//     faults_test.go or hosts_test.go.
//  3. Add its law to the table in laws_test.go.
//  4. Add what must be seen to occur to the table in situations_test.go.
package sim

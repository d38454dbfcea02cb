// Package faults tests a cluster of real processes with the faults that occur in production, while clients use
// it. internal/test/history then checks what the clients saw. The tests have the build tag e2e.
//
// The test process runs in its own namespaces. There it can cut links and fill disks without an effect on the
// rest of the machine. A seed chooses the faults and the operations of the clients. It does not control the
// timing of the processes, so the same seed repeats the faults but not the exact run.
//
// Clients write, claim, take over and read on three real nodes. Meanwhile nodes are killed, paused, restarted, added and
// replaced. Links break or lose packets, clocks jump, disks fill, files are damaged, old copies of disks return, and the
// archive loses objects. After each fault, every node must be ready within two minutes. Clients are never cut off from nodes, because a node without its
// peers must not give old responses. The cluster has an archive if the seed is odd. make e2e uses the seeds 2 and 7,
// and make faults draws new ones.
//
// A checker then compares each node with the responses that the clients got. It finds lost, repeated and reordered events,
// writes of an old epoch, runs that ended too early, and responses that no single order explains (Porcupine). go test
// ./internal/test/history shows that it finds each anomaly. If no order explains a run, two files are beside the logs:
// RUN.html shows how far the check came, and RUN.txt lists the operations.
//
// This command chooses the faults:
//
//	go test -tags e2e ./test/faults -run TestFaults -v -faults.for 1m -faults.only 'kill,two-way partition'
package faults

// Package faults tests a cluster of real processes with the faults that occur in production, while clients use
// it. internal/test/history then checks what the clients saw. The tests have the build tag e2e.
//
// The test process runs in its own namespaces. There it can cut links and fill disks without an effect on the
// rest of the machine. A seed chooses the faults and the operations of the clients. It does not control the
// timing of the processes, so the same seed repeats the faults but not the exact run.
package faults

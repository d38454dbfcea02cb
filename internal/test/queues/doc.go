// Package queues tests the laws of queues and claims on a cluster in which the caller causes faults. [Start] begins
// random users and hosts, and [Play.Check] compares what they saw with the cluster's stream of changes:
//
//   - A run never has two hosts, and a repeated claim gets the same runs.
//   - A host gets only runs of its agent and prefix, and none before its start time.
//   - A queued run gets no host before all older runs of its thread have ended. An interrupt cancels those runs.
//   - A run gets no host while its limit is reached.
//   - Every run ends. It is not lost while a host for it is alive.
//
// The laws do not depend on the speed of the machine. The package works in real time and in a testing/synctest bubble.
package queues

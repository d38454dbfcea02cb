// Package localnode is the cluster of processes for tests: it runs nodes of the real binary on this machine. For a
// cluster inside the test's process, see package testcluster.
//
// A method that fails ends the test. The nodes are killed when the test ends, and a failed test shows the ends of
// their logs.
package localnode

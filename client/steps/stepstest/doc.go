// Package stepstest tests agents that use package steps, with a real node.
//
// [NewCluster] starts a node whose time a test can move, so that a sleep of eight hours takes no time. [CrashTest] finds out
// whether an agent follows the rules of steps: it kills the host at each point, and compares the results.
//
// Both need the program runlog. They take its file from the variable RUNLOG_BINARY, or else find it on the PATH.
package stepstest

// Command durable tests a cluster with the Durable Streams packages that are published on npm.
//
// It builds runlog, and starts three nodes on free ports of this machine for each of three parts. One part runs
// the published conformance suite with one of the nodes. Another part runs the suite with a TCP load balancer,
// which passes each connection to the next node; there, each request uses a new connection. Every test must pass, and
// the number of tests must be as expected. The last part is the tests in client/. They use features of the published
// client that the suite does not test, and they kill nodes.
//
// With -reference it tests the protocol's own reference server instead.
//
// It needs Node.js and npm. test/run starts it.
package main

// Package apitest has the tests of the HTTP API, and no other code. They send requests to a gateway, and check the responses.
//
// Begin with harness_test.go. It serves the API of one state machine without Raft (node_test.go). The tests in the package
// apitest_test use a cluster of three nodes, and run in the second tier.
package apitest

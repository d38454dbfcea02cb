// Command go serves the agents in Go. Stored runs have their steps, so never change the steps of an agent. Add an agent
// instead.
//
//	go NODE SERVICES
package main

// Package claims serves hosts that ask for work: POST /v1/claims gives them ready runs, and POST /v1/cancels tells them
// which of their runs must end. GET /v1/agents shows operators the hosts and the runs of each agent.
package claims

// Package agents serves the settings of agents, and the pause of all agents.
package agents

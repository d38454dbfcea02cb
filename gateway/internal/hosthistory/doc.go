// Package hosthistory reads the conversation that the hosts of a run get. Each host of a run must get the same one, also after an
// upgrade, because the names of its steps can depend on its prompt.
package hosthistory

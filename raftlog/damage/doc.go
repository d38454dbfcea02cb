// Package damage keeps a node from using data again that it has found damaged.
//
// If code finds damage, it returns an error that wraps one of this package's errors or [stored.ErrDamaged]. The node then
// stops, and [Condemn] leaves a marker file in its data directory. The next start replaces the marked part with another node's
// before it opens that part (package repair). Some damage ends the process before any code can report it. Then [Opening]
// notices that processes die again and again.
//
//	damaged.json                  the marker ([Note])
//	contradicted.txt              the node has stopped with [ErrContradicted]
//	opening-state, opening-log    how many processes have died while they opened that part
//
// If the marker cannot be written, the damage will be found again. If it cannot be read, the log counts as damaged.
package damage

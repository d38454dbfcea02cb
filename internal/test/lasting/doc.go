// Package lasting checks that users are served while a fault lasts.
//
// [Users] write, claim and read with clients that know all nodes. The tests of this package give one node a fault that stays,
// in virtual time. Package faults does the same with real processes.
package lasting

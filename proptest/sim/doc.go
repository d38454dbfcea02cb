// Package sim is one simulation for all features. It is not part of the product.
//
// A seed makes programs (see package program), users and faults. Whole nodes and Go hosts then run in virtual time. Hosts and
// users note what they do and see in a history outside runlog, and the laws judge only that history.
//
// The simulation of jobs adds tenants, priorities, two agents, an operator, schedules and restores. It has seeds of its own,
// because its long waits would make the faults of a working host rare.
//
// To add a feature:
//
//  1. Add it to the generator.
//  2. Perform it in interpreter_test.go, or in users_test.go or operator_test.go if a person does it. A fault goes into
//     faults_test.go or hosts_test.go.
//  3. Add its law to the table in laws_test.go.
//  4. Add what must be seen to occur to the table in situations_test.go.
package sim

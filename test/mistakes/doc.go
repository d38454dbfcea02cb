// Package mistakes follows the procedures of the guides with real processes, and makes the mistakes of an ordinary
// operator. A seed draws a procedure and one mistake, such as a skipped step or a copied directory. The test then follows
// the advice of doctor and of the logs until the cluster is healthy. After each procedure, these laws hold:
//
//  1. All nodes that take writes belong to one cluster, or doctor with all addresses reports a problem.
//  2. If doctor reports nothing, a cluster of three survives the restart of each node.
//  3. A command that exits with 0 has done what it says.
//  4. The advice of the messages leads to a working cluster. It gives up no acknowledged write, unless it says so and
//     advises a backup.
//
// For the last law, the operator of the test acts only on the words of a message: see advice_test.go.
package mistakes

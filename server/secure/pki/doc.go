// Package pki creates the files that make a cluster secure: a folder for each node, ca.key, and operator.json for the people
// who operate the cluster.
//
// ca.key and operator.json describe everything, and each run of [Create] writes the folders of the nodes again from them. So a
// run that was interrupted can be repeated. The CA and the root key are replaced in three runs, because the nodes and clients
// must know the new one before anybody uses it.
package pki

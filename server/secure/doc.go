// Package secure loads the folder of files that `runlog serve --secure` names: this node's certificate, the CAs
// (certificate authorities) of the other nodes, and the public halves of the root keys.
//
// [Read] reads and checks the files once. A [Folder] also loads changed files while the node runs. If the new files are not
// valid, it keeps the old ones, so a missing file never turns access control off. Package pki creates the files.
package secure

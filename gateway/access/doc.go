// Package access checks who sends a request to a secure node, and whether the request is allowed.
//
//   - credential.go reads and verifies keys and tickets
//   - permission.go decides what a set of grants allows
//   - caller_checks.go has the checks that handlers call, such as whether the caller may read a run
//   - command_rules*.go check every command before it is proposed, whatever route it comes from
//   - fixed_values.go gives a new run the values that a grant fixes
//   - untrusted_events.go limits the first events of a caller without write
//   - route_permissions.go has the permission checks. Each route names one of them
//   - request_authentication.go belongs to one request: it ends when the credential ends
//   - subscription_wake_token.go ends the token of a wake together with the credential for which it was made
//   - revocation_freshness.go makes sure that this node knows which keys were revoked
//
// On a node without access control a request has no session. Then [Of] returns nil, and a nil [Caller] may do everything.
// On a secure node every request has a session, and without a valid credential its caller may do nothing.
package access

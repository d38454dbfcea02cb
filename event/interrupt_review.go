package event

// A person approves one tool call with its arguments, such as c1, refund(10). Suppose that a MESSAGES_SNAPSHOT then replaces c1 with
// refund(1000). The approval must not count for that call. Nodes and Apply prevent this with a [Review].

// Review is a version number for an optimistic check. 0 means no review.
//
// Apply cannot read transcripts. So a node compares the calls before it proposes an approval or a snapshot, and sends the version of
// the thread at that check. Apply only verifies that the version is still current. The approval and the snapshot can each make the
// check of the other outdated, so a thread has two versions:
//
//   - A decision is checked against the calls in the transcript. Its version grows with each event that can replace calls
//     ([interrupts.ListsCalls]), and with each run that ends.
//   - An event that can replace calls is checked against the approved calls. Its version grows with each approval.
type Review uint64

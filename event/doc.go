// Package event defines the terms and types that all packages of runlog share: identifiers, events and their parsed
// headers, the batches that hosts append, the commands that travel through Raft, the grammar of a run, and every
// refusal that the state machine can answer with.
//
// Of runlog's packages, it imports only event/encoding, event/scan and internal/rawjson. Nothing in it reads a clock or
// the environment. Only [NewAccessKey] reads a random source, so everything else can be used in Apply.
//
// An event's JSON is kept as the bytes that its host sent ([Event.Raw]). The node that receives an event parses once
// what the state machine must know about it ([ParseEvent]). The result, a [Header], is sent together with the bytes, so
// the followers parse no JSON.
package event

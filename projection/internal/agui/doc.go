// Package agui reads the events of AG-UI as its published client (npm @ag-ui/client) does.
//
// Begin with event.go. [Event.Parse] finds the fields of an event and decodes nothing, and validation.go drops those of the wrong
// form. [ChunkStreams] expands *_CHUNK events, [Spans] tracks what has started and not ended, and [ThinkingConverter] converts
// the events of agents before AG-UI 1.0.
//
// Checkpoints contain the state of these three types, so their fields are exported for the codecs of the folds.
package agui

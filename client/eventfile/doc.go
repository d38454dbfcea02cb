// Package eventfile reads AG-UI events from files and pipes. It accepts the forms in which people and programs
// save them:
//
//   - one JSON object per line (NDJSON), or JSON objects one after another in any layout;
//   - JSON arrays of such objects;
//   - the body of a text/event-stream response, of which only the data lines are used.
//
// An event that spans several lines is returned on one line. All other events keep their exact bytes.
//
// The text may be UTF-8, or UTF-16 with a byte-order mark. Lines may end with LF or CRLF. Every
// event and every error has the number of the line on which it begins.
package eventfile

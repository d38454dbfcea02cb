// Package attachment finds the files in events and messages, so that a frontend reads each of them once.
//
// An attachment is a long base64 text in a JSON string. That covers the parts of AG-UI, data URLs, and images in the JSON that
// a tool returns. A reader that sends ?attachmentMark= gets that mark and a digest instead of each attachment. It asks its
// thread for the digests that it does not know. The reader chooses the mark at random, so no content can imitate it.
package attachment

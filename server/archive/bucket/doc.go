// Package bucket stores the objects of the archive, in an S3 bucket or in a directory. [Open] returns a [Store] for
// either. The package knows nothing about the content of the objects.
//
// Both stores keep the same promises. An object appears completely or not at all. It is durable when Put returns,
// and the next Get or List sees it. Only [ErrNotFound] and [ErrTooShort] say something about an object. Every other
// error means that the store could not be used, and names the cause.
package bucket

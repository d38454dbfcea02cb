// Package census asks all given nodes about their cluster, and compares what they say. One node alone cannot know
// whether it is cut off, was removed, or has a second cluster beside it.
package census

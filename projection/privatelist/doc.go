// Package privatelist computes a private list: JSON items that the runs of a branch save for their later runs, such as a framework's
// own history. Only hosts see them, because they are in step records.
//
// A record stores only what is new. It has an id, and describes a list by its difference from the list of an earlier record:
//
//	{"list":"chat","id":"b","after":"a","at":2,"add":["x","y"]}    the two items of a, and then x and y
//	{"list":"chat","id":"c","after":"b","keep":[[0,1],[2,4]]}      the items 0, 2 and 3 of b
//
// A record with "keep" is a save. The newest save of a branch is its list. A record with "add" only provides items, so a host can
// write it ahead of a save, and can die between the two.
//
// The first save of a run is the list with which that run has begun. So each of its hosts gets the same list, and so do its retries.
//
// [Find] goes from a save back through the earlier records, until it has each item.
package privatelist

// Command agui runs runlog's folds for the comparison with the published AG-UI client.
//
// It reads runs from standard input, one JSON object {"name","events":[…],"held"?:[ids]} per line. For each,
// it writes one JSON object {"events":[…],"prefixes":[{"messages","state"},…]} per line. events are the run's
// events with ids that are unique in the thread (see projection.Names). prefixes are the results of the folds
// after each event. With -preludes there is also {"preludes":[[event,…],…]}: the first events for a client
// that joins before each event. See connect.Prelude, and connect.CatchUp for a client that has messages
// already.
//
// agui.test.mjs sends the same runs to both sides. Run it with npm test in this folder.
package main

// Package broker carries events between nodes: channel messages, key invalidations and MONITOR lines. It knows nothing
// about client sessions, and publishing must never block.
//
// A subscription says how many clients of one node want the events of a kind and name. Every node knows all
// subscriptions. So the node that produces an event sends it once to each subscribed node and can count the receivers,
// and no state has to move with a slot.
//
// Each node dials every other node (its source), sends it its subscriptions, and reads a stream of events. The source
// calls the dialing node a listener. It buffers events until they are acknowledged, so a stream resumes after a
// reconnect. Events from all sources and from this node are merged in the inbox. All event loops read the inbox in the
// same order, and pass the events to a [Consumer]. The loops also read and write the connections (conn.go).
//
// See docs/internals/events.md.
package broker

// Package tracking implements CLIENT TRACKING: it sends invalidations for keys that clients may have cached.
//
// A key's primary knows which nodes have read the key, and each event loop knows which of its clients have. A node
// registers at the primary with a mark, a small request that runs ahead of the read. The next change of the key clears
// the mark, and sends an event to that node through package broker. BCAST clients need no marks: their prefixes are
// broker subscriptions, which all nodes know.
//
// An invalidation may be spurious, but must never be missed. Whenever a node is in doubt, it invalidates.
//
// See docs/internals/tracking.md.
package tracking

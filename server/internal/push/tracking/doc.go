// Package tracking tells clients when keys change that they may have in a cache of their own: CLIENT TRACKING.
//
// The owner of a key knows which nodes have read it, and each event loop knows which of its clients have. A *mark* is the request that tells the owner. It runs before the read.
// The next change of the key ends the mark, and goes to these nodes as an item of package news. Clients in the mode BCAST need no marks: their prefixes are wishes, which
// all nodes know.
//
// A client may be told of a key that has not changed, but it never misses a change. Where the client's node cannot be sure of that, it tells the client to forget.
//
//	node.go      the owner's part: marks, and changes of keys
//	client.go    a client's mode, and what it is told
//	order.go     when it is told, among its replies
//	loop.go      an event loop's part: what comes from owners, and when to forget
//	keys.go      which clients have read which keys
//	prefixes.go  which clients want which prefixes
//	redirect.go  clients that are told in place of others
//
// docs/design/tracking.md has the reasons.
package tracking

// Package broker brings what no client has asked for just now to the nodes that want it: messages of channels, changes of keys, and the commands that MONITOR shows.
//
// A *wish* says that so many clients of one node want the items of a kind and a name, such as the messages of a channel. Every node knows the wishes of all nodes. So whichever
// node makes an item sends it straight to those that want it, once to each, and knows how many clients get it. Nothing has to move when a slot does.
//
// Each node dials each other one, which is its *source* on that connection. It sends its wishes there, and reads a *stream* of items. For the source, it is a *listener*. A source keeps
// items until they are acknowledged, so a stream goes on after a broken connection. Items of all sources, and those of the node itself, meet in the *inbox*. Each event loop reads it
// in the same order, and gives the items to an [Audience].
//
//	node.go      what the rest of a node calls
//	item.go      items, and their frames
//	wishes.go    who wants what
//	local.go     what the shard port shows: this node's subscribers and events
//	patterns.go  finds the patterns that match a name
//	queue.go     frames that wait
//	outlet.go    how they are written
//	listener.go  a stream to another node
//	source.go    a stream from another node
//	watch.go     which nodes are waited for, and which are given up
//	inbox.go     what has come
//	loop.go      an event loop's part
//
// docs/design/events.md has the reasons.
package broker

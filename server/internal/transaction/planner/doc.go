// Package planner says what a request consists of whose keys have several owners: which steps there are at which owner, and what the reply is, given their
// results. It is pure: package txn has the steps run, all or none of them.
//
// A transaction is cut by the owners of its keys. The commands of one owner go there together, as far as they need nothing that another owner has. A command
// whose keys have several owners goes in stages: it asks owners, and what it asks next depends on their replies. Meanwhile, later commands on its slots wait.
//
// Such a command is done in one of these ways:
//
//   - It falls into parts, like MGET or XREAD, whose replies are put together.
//   - It is about all keys, like DBSIZE or FLUSHALL: it needs all slots, and each owner does a part.
//   - It is made of others: LMOVE is a pop and a push, and no list travels.
//   - It runs on images of its keys, on a [desk]. What it changes there, the owners of the keys change.
package planner

// Package planner splits a request whose keys have several primaries into steps for those primaries, and builds the
// reply from their results. It does no I/O and never touches the node's keys: package txn runs the steps atomically.
// The router uses the same cuts and joins (cut.go) for commands that need no transaction.
//
// Independent commands for one primary share a step. A command that spans primaries runs in stages, each of which
// depends on the previous replies. Later commands on its slots wait. Its row names one of four kinds of strategy:
//   - Split by key and merge the replies, as for MGET and XREAD.
//   - Lock all slots and run a part on each primary, as for DBSIZE and FLUSHALL.
//   - Compose it of other commands: LMOVE is a pop and a push, so no list is transferred.
//   - Fetch images (serialized values) of the keys, run it in a scratch keyspace, and send the effects back.
package planner

package stats

import "time"

// ScriptCosts lists the scripts that have recently been costly on one node. It is sent as JSON, so its field names must
// not change.
type ScriptCosts struct {
	Blocking []BlockingScript
	Untagged []UntaggedScript
}

// BlockingScript has locked all slots, because it calls a keyspace-wide command.
type BlockingScript struct {
	Script  string // a SHA1 digest, or the name of a function
	Command string // such as "keys"

	Runs           int
	Total, Longest time.Duration // for which it held the locks
}

// UntaggedScript has taken many round trips for the same keys, which share a prefix but no hash tag.
type UntaggedScript struct {
	Script string
	Prefix string // ends before a colon

	Runs, RoundTrips int
}

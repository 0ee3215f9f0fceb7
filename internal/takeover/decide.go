// Package takeover decides what a start loads from a directory that ringcache shares with Redis.
//
// A single node serves what Redis would serve from the same files. Its journal is newer than any file that was there
// while the node accepted writes, and older than any other. [Decide] is that rule, as a pure function. A [Record],
// which the running node keeps current, tells the files apart without trusting their times.
package takeover

// File is one of Redis's two kinds of files.
type File uint8

// The files.
const (
	NoFile File = iota
	RDB
	AOF
)

// Standing says how a file relates to the node's keys.
type Standing uint8

// The standings.
const (
	Absent  Standing = iota
	New              // the journal has had no write since it appeared
	Ignored          // the journal may be newer, and the node has not loaded it
	Older            // a newer file has come with it, or the node has moved on without it
	Loaded           // the node has loaded or saved it
	Saved            // it is the node's last save
)

// IsForeign reports whether the node has never had the keys of the file.
func (s Standing) IsForeign() bool { return s == New || s == Ignored }

// Facts are the settings and the state of a directory at a start.
type Facts struct {
	Joins       bool // the node has --join
	ChoseAOF    bool // the settings say appendonly yes; save rules do not count
	DeclinedAOF bool // they say appendonly no
	HasRules    bool // there are save rules
	NoSave      bool // they say save ""

	RDB, AOF   Standing
	HasRun     bool // a node has run in the directory
	HasPeers   bool // it may have had other members
	HasJournal bool
	// Watched means that the last start was that of a node that has stayed alone, and has recorded the files of these
	// names. Otherwise a new file may be older than the journal.
	Watched bool
	// HandedBack means that Redis's files have taken the place of the journal, so the start is like the first one.
	HandedBack bool
	// Unfinished means that the last start has ended while it was loading a file.
	Unfinished bool
}

// Action is what a start does about Redis's files.
type Action uint8

// The actions.
const (
	Leave   Action = iota // the keys come from the journal or from other nodes, or there are none
	Adopt                 // load a file that is new to the node, after setting a journal aside
	Restore               // load the file in which the node keeps its keys, as it has no journal
	Repeat                // discard the keys of an unfinished start, and load the file, if there still is one
)

// Plan is the result of Decide.
type Plan struct {
	Action Action
	File   File
	// Reason says why a file that is New or Ignored is not loaded. It follows the word "because".
	Reason string
}

// Decide says what a start loads.
func Decide(f Facts) Plan {
	const appendOnlyOff = "appendonly is not set to yes"
	switch file := f.firstChoice(); {
	case f.Unfinished:
		return Plan{Repeat, file, appendOnlyOff}
	case f.Joins || f.HasPeers:
		return Plan{Reason: "this node belongs to a cluster"}
	case (!f.HasRun || f.HandedBack) && file != NoFile:
		return Plan{Adopt, file, appendOnlyOff}
	case !f.HasRun:
		return Plan{Reason: appendOnlyOff}
	}
	file, standing := RDB, f.RDB
	if f.ChoseAOF && (f.HasJournal || f.AOF == New) { // the journal stands in for the append-only files
		file, standing = AOF, f.AOF
	}
	// Without rules or save "", Redis would have renewed the file by its default rules, but this node has not.
	isCurrent := (standing == Saved || standing == Loaded) && (f.HasRules || f.NoSave)
	switch {
	case standing == New && f.Watched:
		return Plan{Adopt, file, appendOnlyOff}
	case isCurrent && !f.HasJournal:
		return Plan{Restore, file, appendOnlyOff}
	case file == AOF && standing == Absent:
		return Plan{Reason: "the journal takes precedence with appendonly yes"}
	case standing == Absent:
		return Plan{Reason: appendOnlyOff}
	}
	return Plan{Reason: "this node has run beside it"}
}

// firstChoice returns the file for a node without keys. It follows Redis, but does not start empty if the only file is
// of the other kind. An explicit appendonly no says that append-only files are out of date.
func (f Facts) firstChoice() File {
	switch noRDBInstead := f.RDB == Absent && !f.DeclinedAOF; {
	case f.AOF != Absent && f.AOF != Older && (f.ChoseAOF || noRDBInstead):
		return AOF
	case f.RDB != Absent:
		return RDB
	}
	return NoFile
}

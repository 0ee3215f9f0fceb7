package command

import (
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// Caller is the state of a client connection that affects how its commands run. Every type that represents a request
// embeds it and copies it as a whole, so that a new field reaches every node and goroutine that runs the request.
//
// A new field must also be added to the two wire encodings: request.Request.FrameFlags and request.CallerOf for
// forwarded requests, [Queue.SetCaller] and [StepCaller] for the steps of a distributed transaction.
type Caller struct {
	// User is the client's user at admission. Rights are checked on the client's node, so only scripts and
	// blocking commands take it to another node. It is nil in other forwarded requests, and in transaction steps.
	User *acl.User

	DB    int   // selected database, 0..15
	Proto uint8 // RESP version of the reply, 2 or 3
	callerFlags
}

// callerFlags keeps Caller at four fields, the most that the compiler keeps in registers.
type callerFlags struct {
	NoTouch bool // CLIENT NO-TOUCH: lookups do not update the LRU or LFU data of keys
	Atomic  bool // the request runs as its [Row.AtomicVariant]; set by the router, and not needed in steps

	ExtendedInfo bool // the client's library takes all fields of XINFO STREAM: see showsExtendedInfo
	Importer     bool // CLIENT IMPORT-SOURCE: the client sees the overdue keys that an import lease keeps
}

// The flags for the fields of Caller in the trailer of a plan, which also has stepSpeculative and namesCoordinator.
const (
	stepNoTouch      = 1
	stepExtendedInfo = 4
	stepImporter     = 8
)

// SetCaller makes the queue a step of a distributed transaction that runs for caller. The database and RESP version are
// encoded with each command. The flags, if any are set, go into a trailer of the plan that older nodes reject.
func (q *Queue) SetCaller(caller Caller) {
	if q.trailer = 0; caller.NoTouch {
		q.trailer = stepNoTouch
	}
	if caller.ExtendedInfo {
		q.trailer |= stepExtendedInfo
	}
	if caller.Importer {
		q.trailer |= stepImporter
	}
}

// StepCaller decodes what [Queue.SetCaller] has added to the request with these arguments.
func StepCaller(args [][]byte) Caller {
	_, flags := cutTrailer(args[len(args)-1])
	return Caller{Proto: 2, callerFlags: callerFlags{
		NoTouch: flags&stepNoTouch != 0, ExtendedInfo: flags&stepExtendedInfo != 0, Importer: flags&stepImporter != 0,
	}}
}

// cutTrailer splits a plan into its commands and the caller's flags. The trailer is a byte of flags followed by a zero.
// Without a trailer, a plan ends in an argument count, which is never zero.
func cutTrailer(plan []byte) (commands []byte, flags uint8) {
	if n := len(plan) - 2; n >= 0 && plan[n+1] == 0 {
		if plan[n]&namesCoordinator != 0 {
			return plan[:max(0, n-coordinatorBytes)], plan[n]
		}
		return plan[:n], plan[n]
	}
	return plan, 0
}

// TakesExtendedInfo returns Caller.ExtendedInfo for a library, as CLIENT SETINFO names it.
func TakesExtendedInfo(lib, version string) bool {
	switch name, _, _ := strings.Cut(lib, "("); name { // wrappers name themselves in parentheses
	case "redis-py":
		return true
	case "go-redis":
		var major, minor int
		_, err := fmt.Sscanf(version, "%d.%d", &major, &minor)
		return err == nil && (major > 9 || major == 9 && minor >= 23)
	}
	return false
}

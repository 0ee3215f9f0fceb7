package resp

import "math"

// Limits bounds what a [Reader] accepts from one connection. Lengths are in bytes.
type Limits struct {
	Bulk   int // length of one argument of a multibulk request
	Args   int // number of arguments of one multibulk request, including the name
	Inline int // length of the line of an inline request; 0 refuses inline requests
	Buffer int // length of one whole request on the wire, and of what Keep holds

	// SkimArgs replaces Args for a request on which [Reader.Skim] is called before Args arguments have arrived. It must
	// be 0 unless Args is at least 2,048.
	SkimArgs int

	// PreAuth selects the error texts that Redis uses when an unauthenticated client exceeds Bulk or Args.
	PreAuth bool
}

// DefaultLimits apply to authenticated clients. They match Redis, except that Args is the limit from before Redis 7.0:
// INT_MAX arguments would take 16 GB in pointers alone.
var DefaultLimits = Limits{Bulk: 512 << 20, Args: 1 << 20, Inline: maxHeaderBytes, Buffer: 1 << 30}

// PreAuthLimits apply to unauthenticated clients. As in Redis, they are just enough for AUTH and HELLO.
var PreAuthLimits = Limits{Bulk: 16384, Args: 10, Inline: maxHeaderBytes, Buffer: 1 << 20, PreAuth: true}

const (
	// maxHeaderBytes is how far Redis searches for the end of a line (PROTO_INLINE_MAX_SIZE). A valid "*" or "$" line
	// has at most 23 bytes, so for those the limit only decides which error is returned.
	maxHeaderBytes = 64 << 10

	// maxLength caps Bulk and Buffer, so that sums of lengths cannot overflow. The store keeps the lengths of keys and
	// elements in 32 bits, with their headers.
	maxLength = min(math.MaxInt/4, 1<<32-1<<20)

	// maxCount is the largest number of arguments that Redis's header can announce (INT_MAX).
	maxCount = math.MaxInt32
)

// countError checks the announced number of arguments of a multibulk request.
func (l *Limits) countError(n int64) *ProtocolError {
	switch {
	case n <= int64(max(l.Args, l.SkimArgs)):
		return nil
	case l.PreAuth && n <= maxCount:
		return errCountPreAuth
	}
	return errCountInvalid
}

// bulkError checks the announced length of an argument.
func (l *Limits) bulkError(n int64) *ProtocolError {
	switch {
	case n >= 0 && n <= int64(l.Bulk):
		return nil
	case l.PreAuth && n >= 0 && n <= int64(DefaultLimits.Bulk):
		return errBulkPreAuth
	}
	return errBulkInvalid
}

package resp

// ProtocolError is an unrecoverable protocol violation. The server replies with it and closes the connection.
type ProtocolError struct {
	Msg string // Redis's text without "-ERR ", for example "Protocol error: invalid bulk length"
}

// Error returns Msg.
func (e *ProtocolError) Error() string { return e.Msg }

// Protocol errors, with the texts of Redis 7.0. See also errExpectedDollar.
var (
	errInlineTooBig     = &ProtocolError{"Protocol error: too big inline request"}
	errUnbalancedQuotes = &ProtocolError{"Protocol error: unbalanced quotes in request"}
	errCountTooBig      = &ProtocolError{"Protocol error: too big mbulk count string"}
	errCountInvalid     = &ProtocolError{"Protocol error: invalid multibulk length"}
	errCountPreAuth     = &ProtocolError{"Protocol error: unauthenticated multibulk length"}
	errBulkTooBig       = &ProtocolError{"Protocol error: too big bulk count string"}
	errBulkInvalid      = &ProtocolError{"Protocol error: invalid bulk length"}
	errBulkPreAuth      = &ProtocolError{"Protocol error: unauthenticated bulk length"}
	// Redis closes the connection silently when its query buffer is full. An error is easier to debug.
	errBufferFull = &ProtocolError{"Protocol error: too big request"}
)

// errExpectedDollar returns the error for an argument that does not start with '$'. As in Redis, CR and LF are shown as
// a space, because they would end the reply.
func errExpectedDollar(got byte) *ProtocolError {
	if got == '\r' || got == '\n' {
		got = ' '
	}
	return &ProtocolError{"Protocol error: expected '$', got '" + string([]byte{got}) + "'"}
}

// Common error replies for [Writer.Error], with Redis's texts and without the leading '-'.
const (
	ErrSyntax          = "ERR syntax error"
	ErrWrongType       = "WRONGTYPE Operation against a key holding the wrong kind of value"
	ErrBusy            = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	ErrBusyFunction    = "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
	ErrNotInteger      = "ERR value is not an integer or out of range"
	ErrNotFloat        = "ERR value is not a valid float"
	ErrOutOfRange      = "ERR value is out of range"
	ErrNotPositive     = "ERR value is out of range, must be positive"
	ErrIndexRange      = "ERR index out of range"
	ErrOffsetRange     = "ERR offset is out of range"
	ErrOverflow        = "ERR increment or decrement would overflow"
	ErrNaN             = "ERR increment would produce NaN or Infinity"
	ErrNoSuchKey       = "ERR no such key"
	ErrSameObject      = "ERR source and destination objects are the same"
	ErrMinMaxFloat     = "ERR min or max is not a float"
	ErrTimeoutFloat    = "ERR timeout is not a float or out of range"
	ErrTimeoutNegative = "ERR timeout is negative"
	ErrStringTooLong   = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	ErrInvalidCursor   = "ERR invalid cursor"
	ErrDBIndex         = "ERR DB index is out of range"

	ErrNoAuth       = "NOAUTH Authentication required."
	ErrWrongPass    = "WRONGPASS invalid username-password pair or user is disabled."
	ErrNoProto      = "NOPROTO unsupported protocol version"
	ErrMaxClients   = "ERR max number of clients reached"
	ErrOOM          = "OOM command not allowed when used memory > 'maxmemory'."
	ErrReadOnly     = "READONLY You can't write against a read only replica."
	ErrLoading      = "LOADING Redis is loading the dataset in memory"
	ErrBusyKey      = "BUSYKEY Target key name already exists."
	ErrDiskFailed   = "MISCONF Errors writing to the AOF file: the disk of this key's primary has failed. See cachectl status."
	ErrDiskFull     = "MISCONF Errors writing to the AOF file: the disk of this key's primary is full. Delete or flush keys, or free up space."
	ErrNoReplicas   = "NOREPLICAS Not enough good replicas to write."
	ErrExecAbort    = "EXECABORT Transaction discarded because of previous errors."
	ErrNestedMulti  = "ERR MULTI calls can not be nested"
	ErrExecNoMulti  = "ERR EXEC without MULTI"
	ErrDiscardMulti = "ERR DISCARD without MULTI"
	ErrWatchInMulti = "ERR WATCH inside MULTI is not allowed"

	ErrCrossSlot     = "CROSSSLOT Keys in request don't hash to the same slot"
	ErrClusterDown   = "CLUSTERDOWN The cluster is down"
	ErrSlotNotServed = "CLUSTERDOWN Hash slot not served"
	ErrTryAgain      = "TRYAGAIN Multiple keys request during rehashing of slot"

	// ErrInternal is not from Redis. It means that an invariant was violated; the request may or may not have run.
	ErrInternal = "ERR internal error"
)

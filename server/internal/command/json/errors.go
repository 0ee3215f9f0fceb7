package json

import (
	"errors"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
	"github.com/ringcache/ringcache/server/resp"
)

// replyError is the text of an error reply.
type replyError string

func (e replyError) Error() string { return string(e) }

// These are Redis's texts, including those that lack an error code.
const (
	errKeyType      replyError = "Existing key has wrong Redis type"
	errNoKey        replyError = "ERR could not perform this operation on a key that doesn't exist"
	errNotAtRoot    replyError = "ERR new objects must be created at the root"
	errNotSingular  replyError = "Err wrong static path"
	errNoPath       replyError = "ERR Path does not exist"
	errNoArray      replyError = "ERR Path does not exist or not an array"
	errNoBoolean    replyError = "ERR Path does not exist or not a bool"
	errNoNumber     replyError = "ERR Path does not exist or does not contains a number"
	errNoObject     replyError = "ERR Path does not exist or not an object"
	errNoString     replyError = "ERR Path does not exist or not a string"
	errWantArray    replyError = "WRONGTYPE wrong type of path value - expected array"
	errWantObject   replyError = "WRONGTYPE wrong type of path value - expected object"
	errWantString   replyError = "WRONGTYPE wrong type of path value - expected string"
	errSetIndex     replyError = "ERR array index out of range"
	errInsertIndex  replyError = "ERR index out of bounds"
	errInteger      replyError = "Couldn't parse as integer"
	errUTF8         replyError = "Couldn't parse as UTF-8 string"
	errOperand      replyError = "bad input number"
	errOverflow     replyError = "ERR numeric overflow"
	errNotFinite    replyError = "ERR result is not a number"
	errPrecision    replyError = "ERR invalid FPHA type"
	errInputFormat  replyError = "ERR wrong format"
	errReplyFormat  replyError = "ERR wrong reply format"
	errFormatRESP2  replyError = "ERR FORMAT argument is not supported on RESP2"
	errFormatLegacy replyError = "Legacy paths are supported only with FORMAT STRINGS"
	errSyntax       replyError = resp.ErrSyntax
	errOOM          replyError = resp.ErrOOM
)

const (
	errLongReply replyError = "ERR JSON reply too large; request fewer repeated values or less indentation"
	errNoMemory  replyError = command.ErrNoMemoryForReply
	errGrowth    replyError = "ERR JSON.MSET would add over 64 MB by repeating values; split the command"
	errMoves     replyError = "ERR JSON.MSET would move over 1 GB by repeating keys; split the command, or use JSON.MERGE"
	errRepeated  replyError = "ERR JSON path selects an array element twice; select each element to delete once"
	errArity     replyError = "ERR wrong number of arguments" // the reply also names the command
)

// isMalformedPath reports an error that some commands treat like a path without matches.
func isMalformedPath(err error) bool {
	_, ok := errors.AsType[*jsonpath.SyntaxError](err)
	return ok
}

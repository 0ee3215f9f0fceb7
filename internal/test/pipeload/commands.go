package pipeload

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// idDigits is the width of an ID, which is fixed so that a string's length counts its writes.
const idDigits = 8

func (o object) key() string {
	key := "{" + o.tag + "}" + string(o.kind)
	if o.kind == value {
		key += strconv.Itoa(o.name)
	}
	return key
}

// doneKey is the list to which a worker moves the elements of a queue.
func (o object) doneKey() string { return o.key() + "-done" }

// command returns the command by which the operation id makes the access.
func (a access) command(id int) []string {
	if a.read {
		return a.lengthCommand()
	}
	head, arg := []string{string(a.kind), a.key()}, fmt.Sprintf("%0*d", idDigits, id)
	switch a.kind {
	case stream:
		return append(head, "*", "id", arg)
	case field:
		return append(head, strconv.Itoa(a.name), arg)
	case member:
		return append(head, arg, strconv.Itoa(a.name))
	default:
		return append(head, arg)
	}
}

// readable reports whether the object has a lengthCommand.
func (o object) readable() bool { return o.kind != queue && o.kind != channel }

func (o object) lengthCommand() []string {
	switch o.kind {
	case list:
		return []string{"LLEN", o.key()}
	case text:
		return []string{"STRLEN", o.key()}
	case stream:
		return []string{"XLEN", o.key()}
	default:
		return o.contentCommand()
	}
}

// lengthIn returns the length of the object according to the reply to a's command.
func (a access) lengthIn(reply any) (n int, valid bool) {
	n, isInt := reply.(int)
	_, isString := reply.(string)
	switch {
	case a.kind == text:
		return n / idDigits, isInt
	case a.kind == list, a.kind == stream && a.read:
		return n, isInt
	case a.read && isString:
		return 1, true
	case a.read:
		return 0, reply == nil
	case a.kind == field, a.kind == member:
		return n, isInt
	case a.kind == value, a.kind == stream:
		return noLength, isString
	default:
		return noLength, isInt
	}
}

func (o object) contentCommand() []string {
	switch o.kind {
	case list:
		return []string{"LRANGE", o.key(), "0", "-1"}
	case stream:
		return []string{"XRANGE", o.key(), "-", "+"}
	case queue:
		const both = "return {redis.call('LRANGE', KEYS[1], 0, -1), redis.call('LRANGE', KEYS[2], 0, -1)}"
		return []string{"EVAL", both, "2", o.key(), o.doneKey()}
	case field:
		return []string{"HGET", o.key(), strconv.Itoa(o.name)}
	case member:
		return []string{"ZSCORE", o.key(), strconv.Itoa(o.name)}
	default:
		return []string{"GET", o.key()}
	}
}

// idsIn returns the IDs in all strings of a reply.
func idsIn(reply any) (ids []int) {
	switch v := reply.(type) {
	case []any:
		for _, element := range v {
			ids = append(ids, idsIn(element)...)
		}
	case string:
		if strings.Trim(v, "0123456789") != "" { // a name, or the ID of a stream entry
			return nil
		}
		for digits := range slices.Chunk([]byte(v), idDigits) {
			id, _ := strconv.Atoi(string(digits)) // they are few, and all digits
			ids = append(ids, id)
		}
	}
	return ids
}

// library has a function that runs one command for each key. The arguments have the command's name, the number of its
// further arguments, and those.
const library = `#!lua name=pipeload
redis.register_function('pipeload', function(keys, args)
  local replies, at = {}, 1
  for i, key in ipairs(keys) do
    local last = at + 1 + args[at + 1]
    replies[i] = redis.call(args[at], key, unpack(args, at + 2, last))
    at = last + 1
  end
  return replies
end)`

// wrap returns the requests that run commands atomically. The first argument of each command is its key.
func (f form) wrap(commands [][]string) [][]string {
	switch f {
	case plain:
		return commands
	case multi:
		return slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})
	case function:
		var keys, args []string
		for _, c := range commands {
			keys, args = append(keys, c[1]), append(append(args, c[0], strconv.Itoa(len(c)-2)), c[2:]...)
		}
		return [][]string{slices.Concat([]string{"FCALL", "pipeload", strconv.Itoa(len(keys))}, keys, args)}
	default:
		return [][]string{f.eval(commands)}
	}
}

// eval returns a call of a script whose text depends only on the names and lengths of the commands.
func (f form) eval(commands [][]string) []string {
	var keys, args []string
	var b strings.Builder
	b.WriteString("local replies = {")
	for i, c := range commands {
		fmt.Fprintf(&b, "redis.call('%s'", c[0])
		rest := c[1:]
		if f != undeclared || i == 0 {
			keys, rest = append(keys, c[1]), c[2:]
			fmt.Fprintf(&b, ", KEYS[%d]", len(keys))
		}
		for _, arg := range rest {
			args = append(args, arg)
			fmt.Fprintf(&b, ", ARGV[%d]", len(args))
		}
		b.WriteString("), ")
	}
	if b.WriteString("} "); f == slowScript { // exceeds its time on the event loop after it has written
		fmt.Fprintf(&b, "for i = 1, %d do end ", testenv.ShortUnderRace(200_000, 20_000))
	}
	return slices.Concat([]string{"EVAL", b.String() + "return replies", strconv.Itoa(len(keys))}, keys, args)
}

func (o *op) requests() [][]string {
	var commands [][]string
	for _, a := range o.accesses {
		commands = append(commands, a.command(o.id))
	}
	return o.form.wrap(commands)
}

// refusals are the codes of the errors after which nothing has been applied.
var refusals = []string{"CLUSTERDOWN", "LOADING", "MISCONF", "TRYAGAIN", "NOREPLICAS", "BUSY", "EXECABORT", "NOSCRIPT"}

// setReply records the last reply to o's requests, and reports whether it has the expected types.
func (o *op) setReply(reply any) (valid bool) {
	if err, failed := reply.(replyError); failed {
		o.err = string(err)
		code, _, _ := strings.Cut(o.err, " ")
		if slices.Contains(refusals, code) {
			o.outcome = refused
		}
		return o.outcome == refused || code == "ERR"
	}
	replies, _ := reply.([]any)
	if o.form == plain {
		replies = []any{reply}
	}
	if len(replies) != len(o.accesses) {
		return false
	}
	for i, a := range o.accesses {
		if o.accesses[i].length, valid = a.lengthIn(replies[i]); !valid {
			return false
		}
	}
	o.outcome = acked
	return true
}

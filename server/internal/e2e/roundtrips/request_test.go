//go:build front_portable

package roundtrips

import (
	"crypto/sha1"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
)

// Common replies.
const (
	ok      = "+OK|"
	null    = "$-1|"
	one     = ":1|"
	integer = ":#|"
)

// command is words separated by spaces, and a pattern of the reply for [matches].
type command struct{ line, want string }

// request is the commands that a client sends at once. In them, @ stands for a name that [request.numbered] chooses.
type request []command

func cmd(line, want string) request { return request{{line, want}} }

func (r request) then(line, want string) request { return slices.Concat(r, cmd(line, want)) }

func digest(source string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(source))) }

// evalsha calls a script. args begins with the number of keys.
func evalsha(source, args, want string) request {
	return cmd("EVALSHA "+digest(source)+" "+args, want)
}

// multi wraps the commands in a transaction.
func (r request) multi() request {
	queued, want := cmd("MULTI", ok), fmt.Appendf(nil, "*%d|", len(r))
	for _, c := range r {
		queued, want = append(queued, command{c.line, "+QUEUED|"}), append(want, c.want...)
	}
	return queued.then("EXEC", string(want))
}

// numbered gives the names with @ a part that is unique to i. The @ stays, so that calls can be nested. The part is a
// checksum, because the slots of consecutive numbers collide less often than random ones.
func (r request) numbered(i int) request {
	name := "@" + strconv.Itoa(int(crc32.ChecksumIEEE([]byte(strconv.Itoa(i))))) + ":"
	r = slices.Clone(r)
	for k := range r {
		r[k].line = strings.ReplaceAll(r[k].line, "@", name)
	}
	return r
}

// times repeats the commands with different names. In a reply, the integer N stands for the number of the repetition.
func (r request) times(n int) (all request) {
	for i := range n {
		for _, c := range r.numbered(i) {
			all = append(all, command{c.line, strings.ReplaceAll(c.want, ":N|", ":"+strconv.Itoa(i+1)+"|")})
		}
	}
	return all
}

// variadic returns one command that has args n times, with different names.
func variadic(name, args string, n int, want string) request {
	words := []string{name}
	for _, c := range cmd(args, "").times(n) {
		words = append(words, c.line)
	}
	return cmd(strings.Join(words, " "), want)
}

// matches reports whether a reply fits a pattern, in which # stands for digits, and a final ... for any text.
func matches(reply, pattern string) bool {
	pattern, open := strings.CutSuffix(pattern, "...")
	for {
		literal, rest, more := strings.Cut(pattern, "#")
		after, found := strings.CutPrefix(reply, literal)
		if !found || !more {
			return found && (open || after == "")
		}
		reply, pattern = strings.TrimLeft(after, "0123456789"), rest
	}
}

package pipeload

import (
	"strconv"
	"strings"
	"testing"
)

// parseHistory reads operations that are separated by ";", and numbered from 0. Each has a connection, and commands
// such as RPUSH:tag=length, with a leading "?" for a read. All are concurrent, until one says "later". final has
// entries such as RPUSH:tag=0,1; that of PUBLISH lists the messages received.
func parseHistory(faults Faults, ops, final string) *history {
	number := func(s string) int {
		n, _ := strconv.Atoi(s)
		return n
	}
	parse := func(word string) (object, string) {
		name, rest, _ := strings.Cut(strings.TrimPrefix(word, "?"), "=")
		k, tag, _ := strings.Cut(name, ":")
		return object{kind: kind(k), tag: tag}, rest
	}
	h := &history{faults: faults, final: map[object][]int{}, now: 10}
	sent := 1
	for id, line := range strings.Split(ops, ";") {
		words := strings.Fields(line)
		o := &op{id: id, conn: number(words[0]), form: plain, outcome: acked}
		delay := 1
		for _, word := range words[1:] {
			switch word {
			case "later":
				sent += 2
			case "slow":
				delay = 5
			case "seen":
				o.seen = sent + 1
			case "unknown":
				o.outcome = unknown
			case "refused":
				o.outcome, o.err = refused, "CLUSTERDOWN"
			default:
				obj, length := parse(word)
				a := access{obj, word[0] == '?', noLength}
				if length != "" {
					a.length = number(length)
				}
				if o.accesses = append(o.accesses, a); len(o.accesses) > 1 {
					o.form = multi
				}
			}
		}
		o.sent, o.answered, h.ops = sent, sent+delay, append(h.ops, o)
	}
	for word := range strings.FieldsSeq(final) {
		obj, ids := parse(word)
		for id := range strings.SplitSeq(ids, ",") {
			if obj.kind == channel {
				h.messages = append(h.messages, number(id))
			} else {
				h.final[obj] = append(h.final[obj], number(id))
			}
		}
	}
	return h
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		name             string
		faults           Faults
		ops, final, want string
	}{
		{"serial", NoFaults, "1 RPUSH:a=1; 1 ?RPUSH:a=1; 1 RPUSH:a=2; 1 PUBLISH:c", "RPUSH:a=0,2 PUBLISH:c=3", ""},
		{"lost write", AnyFaults, "1 SET:a", "", "lost"},
		{"lost job", AnyFaults, "1 LPUSH:q unknown seen", "", "lost"},
		{"unknown write", AnyFaults, "1 SET:a unknown", "", ""},
		{"unread write", NoFaults, "1 SET:a unknown", "", "lost"},
		{"doubled write", AnyFaults, "1 RPUSH:a unknown", "RPUSH:a=0,0", "doubled"},
		{"write to another key", AnyFaults, "1 RPUSH:a", "RPUSH:a=0 RPUSH:b=0", "phantom"},
		{"refused write", AnyFaults, "1 SET:a refused", "SET:a=0", "refused"},
		{"error without a failure", GracefulFaults, "1 SET:a refused", "", "error"},
		{"half a transaction", AnyFaults, "1 SET:a SET:b unknown", "SET:a=0", "torn"},
		{"reply of a second run", AnyFaults, "1 HSET:a=0", "HSET:a=0", "reply"},
		{"read of a rolled-back write", AnyFaults, "1 SET:a unknown; 2 ?SET:a=1", "", "dirty"},
		{"gap at a shutdown", GracefulFaults, "1 RPUSH:a unknown; 1 SET:b unknown", "SET:b=1", "gap"},
		{"gap at a crash", AnyFaults, "1 RPUSH:a unknown; 1 SET:b unknown", "SET:b=1", ""},

		{"order on a key", AnyFaults, "1 APPEND:a; 1 APPEND:a unknown", "APPEND:a=1,0", "reordered"},
		{"late unknown write", AnyFaults, "1 APPEND:a unknown; 1 APPEND:a", "APPEND:a=1,0", ""},
		{"two connections", AnyFaults, "1 APPEND:a; 2 APPEND:a", "APPEND:a=1,0", ""},
		{"read overtakes", AnyFaults, "1 RPUSH:a; 1 ?RPUSH:a=0", "RPUSH:a=0", "reordered"},
		{"read is overtaken", AnyFaults, "1 ?RPUSH:a=1; 1 RPUSH:a", "RPUSH:a=1", "reordered"},
		{"order on a slot", AnyFaults, "1 SET:a; 1 HSET:a; 2 ?SET:a=0 ?HSET:a=1", "SET:a=0 HSET:a=1", "reordered"},
		{"SET may overtake", AnyFaults, "1 RPUSH:a; 1 SET:b; 2 ?RPUSH:a=0 ?SET:b=1", "RPUSH:a=0 SET:b=1", ""},
		{"no prefix", AnyFaults, "1 RPUSH:a; 1 SET:c; 1 RPUSH:b; 2 ?RPUSH:a=0 ?RPUSH:b=1", "RPUSH:a=0 SET:c=1 RPUSH:b=2", "reordered"},
		{"crossed pushes", AnyFaults, "1 RPUSH:a; 1 RPUSH:b; 2 RPUSH:b; 2 RPUSH:a", "RPUSH:a=3,0 RPUSH:b=1,2", "reordered"},
		{"index first", AnyFaults, "1 HSET:a; 1 ZADD:b; 2 ?HSET:a=0 ?ZADD:b=1", "HSET:a=0 ZADD:b=1", "reordered"},
		{"ZADD may overtake ZADD", AnyFaults, "1 ZADD:a; 1 ZADD:b; 2 ?ZADD:a=0 ?ZADD:b=1", "ZADD:a=0 ZADD:b=1", ""},
		{"but not in MULTI", AnyFaults, "1 ZADD:a; 1 ZADD:b SET:b; 2 ?ZADD:a=0 ?ZADD:b=1", "ZADD:a=0 ZADD:b=1 SET:b=1", "reordered"},
		{"job without data", AnyFaults, "1 SET:a slow; 1 LPUSH:q slow seen; 2 later ?SET:a=0", "SET:a=0 LPUSH:q=1", "reordered"},
		{"job not yet popped", AnyFaults, "1 SET:a slow; 1 LPUSH:q slow; 2 later ?SET:a=0", "SET:a=0 LPUSH:q=1", ""},
		{"stale read", AnyFaults, "1 SET:a; 2 later ?SET:a=0", "SET:a=0", "reordered"},
		{"fractured read", AnyFaults, "1 SET:a SET:b; 2 ?SET:a=1 ?SET:b=0", "SET:a=0 SET:b=0", "reordered"},

		{"message without data", AnyFaults, "1 SET:a slow; 1 PUBLISH:c slow seen; 2 later ?SET:a=0", "SET:a=0 PUBLISH:c=1", "reordered"},
		{"doubled message", AnyFaults, "1 PUBLISH:c", "PUBLISH:c=0,0", "doubled"},
		{"lost message", NoFaults, "1 PUBLISH:c", "", "lost"},
		{"swapped messages", NoFaults, "1 PUBLISH:c; 1 PUBLISH:d", "PUBLISH:d=1 PUBLISH:c=0", "reordered"},
		{"messages at a crash", AnyFaults, "1 PUBLISH:c; 1 PUBLISH:c; 1 PUBLISH:c", "PUBLISH:c=2,0", ""},
	} {
		violations := strings.Join(parseHistory(c.faults, c.ops, c.final).check(), "\n")
		if class, _, _ := strings.Cut(violations, ":"); class != c.want {
			t.Errorf("%s: got %q, want %q", c.name, violations, c.want)
		}
	}
}

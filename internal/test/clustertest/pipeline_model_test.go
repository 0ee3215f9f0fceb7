package clustertest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// clientModel predicts one client's replies from its connection state and its keys, which no other client writes.
type clientModel struct {
	dbs   [16]map[string]modelValue
	db    int
	proto int
	name  string
	off   bool // CLIENT REPLY OFF
	skip  bool // CLIENT REPLY SKIP
	quit  bool
}

// modelValue is an immutable string or list.
type modelValue struct {
	text string
	list []string // nil for a string
}

// expected is a predicted reply.
type expected struct {
	none bool // no reply
	raw  string
	fits func(raw string) bool // replaces raw for nondeterministic replies
}

func newClientModel() *clientModel { return &clientModel{proto: 2} }

// fresh returns the model of a new connection with the same keys.
func (m *clientModel) fresh() *clientModel { return &clientModel{dbs: m.dbs, proto: 2} }

// snapshot returns a copy of the model. Databases are copy-on-write.
func (m *clientModel) snapshot() *clientModel {
	c := *m
	return &c
}

func (m *clientModel) get(key string) (modelValue, bool) {
	v, ok := m.dbs[m.db][key]
	return v, ok
}

// set stores a value. An empty list deletes the key.
func (m *clientModel) set(key string, v modelValue) {
	db := maps.Clone(m.dbs[m.db])
	if db == nil {
		db = map[string]modelValue{}
	}
	db[key] = v
	if v.list != nil && len(v.list) == 0 {
		delete(db, key)
	}
	m.dbs[m.db] = db
}

func (m *clientModel) remove(key string) bool {
	_, ok := m.get(key)
	if ok {
		m.set(key, modelValue{list: []string{}})
	}
	return ok
}

const wrongType = "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n"

func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }
func number(n int) string     { return fmt.Sprintf(":%d\r\n", n) }

func bulks(list []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(list))
	for _, text := range list {
		b.WriteString(bulk(text))
	}
	return b.String()
}

func (m *clientModel) null(kind string) string {
	if m.proto == 3 {
		return "_\r\n"
	}
	return kind + "-1\r\n"
}

// apply runs a command and returns the expected reply, taking CLIENT REPLY into account.
func (m *clientModel) apply(args []string) expected {
	off, skip := m.off, m.skip
	m.skip = false
	want := m.run(args)
	if args[0] == "CLIENT" && args[1] == "REPLY" && args[2] == "ON" {
		return want
	}
	if args[0] == "RESET" {
		off = false
	}
	want.none = off || m.off || skip || want.none
	return want
}

func (m *clientModel) run(args []string) expected {
	switch args[0] {
	case "CLIENT", "HELLO", "RESET", "SELECT", "QUIT", "PING", "ECHO", "WAIT", "NOSUCH":
		return m.connection(args)
	case "MSET", "MGET", "DEL", "EXISTS":
		return expected{raw: m.runMultiKey(args)}
	case "DBSIZE", "KEYS", "FLUSHDB", "SWAPDB":
		return m.runClusterWide(args)
	case "RPUSH", "LPUSH", "LPOP", "RPOP", "LLEN", "LRANGE", "BLPOP", "LMOVE", "BLMOVE":
		return expected{raw: m.lists(args)}
	}
	key := args[1]
	v, there := m.get(key)
	switch {
	case args[0] == "SET":
		m.set(key, modelValue{text: args[2]})
		return expected{raw: "+OK\r\n"}
	case v.list != nil:
		return expected{raw: wrongType}
	}
	switch args[0] {
	case "APPEND":
		v.text += args[2]
		m.set(key, v)
		return expected{raw: number(len(v.text))}
	case "GETDEL":
		m.remove(key)
	case "STRLEN":
		return expected{raw: number(len(v.text))}
	}
	if !there {
		return expected{raw: m.null("$")}
	}
	return expected{raw: bulk(v.text)}
}

func (m *clientModel) connection(args []string) expected {
	switch args[0] {
	case "CLIENT":
		switch args[1] + " " + args[2] {
		case "REPLY OFF":
			m.off = true
			return expected{none: true}
		case "REPLY SKIP":
			m.skip = !m.off
			return expected{none: true}
		case "REPLY ON":
			m.off = false
		case "GETNAME -": // "-" is a placeholder that is not sent
			if m.name == "" {
				return expected{raw: m.null("$")}
			}
			return expected{raw: bulk(m.name)}
		default:
			m.name = args[2]
		}
	case "HELLO":
		if args[1] == "9" {
			return expected{raw: "-NOPROTO unsupported protocol version\r\n"}
		}
		m.proto, _ = strconv.Atoi(args[1])
		head := map[int]string{2: "*14\r\n", 3: "%7\r\n"}[m.proto]
		return expected{fits: func(raw string) bool { return strings.HasPrefix(raw, head+bulk("server")) }}
	case "RESET":
		m.db, m.proto, m.name, m.off = 0, 2, "", false
		return expected{raw: "+RESET\r\n"}
	case "SELECT":
		db, err := strconv.Atoi(args[1])
		if err != nil || db >= len(m.dbs) {
			return expected{raw: "-ERR DB index is out of range\r\n"}
		}
		m.db = db
	case "QUIT":
		m.quit = true
	case "PING", "ECHO":
		return expected{raw: bulk(args[1])}
	case "WAIT":
		return expected{fits: func(raw string) bool { return raw >= ":0\r\n" && raw <= ":8\r\n" && len(raw) == 4 }}
	case "NOSUCH":
		return expected{fits: func(raw string) bool { return strings.HasPrefix(raw, "-ERR unknown command") }}
	}
	return expected{raw: "+OK\r\n"}
}

func (m *clientModel) runMultiKey(args []string) string {
	n := 0
	switch args[0] {
	case "MSET":
		for i := 1; i < len(args); i += 2 {
			m.set(args[i], modelValue{text: args[i+1]})
		}
		return "+OK\r\n"
	case "MGET":
		out := fmt.Sprintf("*%d\r\n", len(args)-1)
		for _, key := range args[1:] {
			if v, ok := m.get(key); ok && v.list == nil {
				out += bulk(v.text)
			} else {
				out += m.null("$")
			}
		}
		return out
	case "EXISTS":
		for _, key := range args[1:] {
			if _, ok := m.get(key); ok {
				n++
			}
		}
	case "DEL":
		for _, key := range args[1:] {
			if m.remove(key) {
				n++
			}
		}
	}
	return number(n)
}

func (m *clientModel) runClusterWide(args []string) expected {
	switch args[0] {
	case "DBSIZE":
		return expected{raw: number(len(m.dbs[m.db]))}
	case "FLUSHDB":
		m.dbs[m.db] = nil
	case "SWAPDB":
		a, _ := strconv.Atoi(args[1])
		b, _ := strconv.Atoi(args[2])
		m.dbs[a], m.dbs[b] = m.dbs[b], m.dbs[a]
	case "KEYS":
		var keys []string
		for key := range m.dbs[m.db] {
			if strings.HasPrefix(key, strings.TrimSuffix(args[1], "*")) {
				keys = append(keys, bulk(key))
			}
		}
		slices.Sort(keys)
		return expected{fits: func(raw string) bool {
			head, rest, _ := strings.Cut(raw, "\r\n")
			lines := strings.SplitAfter(rest, "\r\n")
			var got []string
			for i := 0; i+1 < len(lines); i += 2 {
				got = append(got, lines[i]+lines[i+1])
			}
			slices.Sort(got)
			return head == fmt.Sprintf("*%d", len(keys)) && slices.Equal(got, keys)
		}}
	}
	return expected{raw: "+OK\r\n"}
}

func (m *clientModel) lists(args []string) string {
	key := args[1]
	v, there := m.get(key)
	if there && v.list == nil {
		return wrongType
	}
	left := strings.HasPrefix(args[0], "L") || args[0] == "BLPOP"
	switch args[0] {
	case "RPUSH", "LPUSH":
		list := slices.Clone(v.list)
		for _, e := range args[2:] {
			if left {
				list = slices.Insert(list, 0, e)
			} else {
				list = append(list, e)
			}
		}
		m.set(key, modelValue{list: list})
		return number(len(list))
	case "LLEN":
		return number(len(v.list))
	case "LRANGE":
		return bulks(v.list)
	case "LMOVE", "BLMOVE":
		to, ok := m.get(args[2])
		switch {
		case !there:
			return m.null(map[bool]string{true: "*", false: "$"}[args[0] == "BLMOVE"])
		case ok && to.list == nil:
			return wrongType
		}
		e := v.list[0]
		m.set(key, modelValue{list: slices.Clone(v.list[1:])})
		to, _ = m.get(args[2])
		m.set(args[2], modelValue{list: append(slices.Clone(to.list), e)})
		return bulk(e)
	}
	if !there {
		return m.null(map[bool]string{true: "*", false: "$"}[args[0] == "BLPOP"])
	}
	at := 0
	if !left {
		at = len(v.list) - 1
	}
	e := v.list[at]
	m.set(key, modelValue{list: slices.Delete(slices.Clone(v.list), at, at+1)})
	if args[0] == "BLPOP" {
		return bulks([]string{key, e})
	}
	return bulk(e)
}

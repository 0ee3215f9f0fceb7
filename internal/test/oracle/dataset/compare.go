package dataset

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
)

const (
	databases      = 16
	maxDifferences = 10 // reported by Equal
)

// properties describes a key or a function library, independently of its encoding.
type properties map[string]string

// streamDefaults has the fields of XINFO STREAM that ringcache omits for a stream that uses neither IDMP nor XNACK.
var streamDefaults = properties{
	"idmp-duration": "100", "idmp-maxsize": "100", "pids-tracked": "0", "iids-tracked": "0", "iids-added": "0",
	"iids-duplicates": "0", "nacked-count": "0",
}

// Equal fails the test unless both servers have the same function libraries, and the same keys with the same values,
// expiry times and field expiry times. Of a stream, it compares all that the source reports in XINFO STREAM FULL, apart
// from derived figures. It returns the number of keys and libraries of the source. Nobody may write meanwhile.
// It ignores the properties with the given names, such as "seen-time".
func Equal(t testing.TB, source, target string, ignored ...string) (compared int) {
	t.Helper()
	want, got := contents(t, source), contents(t, target)
	var differences []string
	for name, props := range want {
		if got[name] == nil {
			differences = append(differences, name+": missing")
			continue
		}
		for _, prop := range slices.Sorted(maps.Keys(props)) {
			field := prop[strings.LastIndexByte(prop, '.')+1:]
			value, ok := got[name][prop]
			if !ok {
				value, ok = streamDefaults[field]
			}
			if !ok || value != props[prop] && !slices.Contains(ignored, field) {
				differences = append(differences, fmt.Sprintf("%s: %.80q is %.200q, want %.200q", name, prop, value, props[prop]))
				break
			}
		}
	}
	for name := range got {
		if want[name] == nil {
			differences = append(differences, name+": not in the source")
		}
	}
	if n := len(differences); n > 0 {
		slices.Sort(differences)
		t.Errorf("%d differences:\n%s", n, strings.Join(differences[:min(n, maxDifferences)], "\n"))
	}
	return len(want)
}

func contents(t testing.TB, addr string) map[string]properties {
	t.Helper()
	s := dial(t, addr)
	defer s.conn.Close()
	fieldTTLs := !s.do("COMMAND", "INFO", "HPEXPIRETIME").Elems[0].IsNull()
	all := map[string]properties{}
	for db := range databases {
		s.do("SELECT", strconv.Itoa(db))
		for _, key := range s.do("KEYS", "*").Elems {
			all[fmt.Sprintf("db %d, key %q", db, key.Str)] = s.describe(key.Str, fieldTTLs)
		}
	}
	for _, library := range s.do("FUNCTION", "LIST", "WITHCODE").Elems {
		p := properties{}
		p.addMap("", library)
		all["library "+p["library_name"]] = properties{"code": p["library_code"]}
	}
	return all
}

func (s session) describe(key string, fieldTTLs bool) properties {
	head := s.pipeline([][]string{{"TYPE", key}, {"PEXPIRETIME", key}})
	p := properties{"type": head[0].Str, "expiry": format(head[1])}
	var elements []client.Value
	switch p["type"] {
	case "string":
		p["value"] = s.do("GET", key).Str
	case "list":
		elements = s.do("LRANGE", key, "0", "-1").Elems
	case "set":
		elements = s.do("SMEMBERS", key).Elems
		slices.SortFunc(elements, func(a, b client.Value) int { return strings.Compare(a.Str, b.Str) })
	case "zset":
		elements = s.do("ZRANGE", key, "0", "-1", "WITHSCORES").Elems
		for i := 1; i < len(elements); i += 2 { // versions print the same score with different digits
			score, err := strconv.ParseFloat(elements[i].Str, 64)
			if err != nil {
				s.t.Fatalf("key %q: %v", key, err)
			}
			elements[i].Str = fmt.Sprint(score)
		}
	case "hash":
		s.describeHash(p, key, fieldTTLs)
	case "stream":
		p.addMap("", s.do("XINFO", "STREAM", key, "FULL", "COUNT", "0"))
	}
	p["elements"] = strconv.Itoa(len(elements))
	for i, e := range elements {
		p["element "+strconv.Itoa(i)] = e.Str
	}
	return p
}

func (s session) describeHash(p properties, key string, fieldTTLs bool) {
	var fields []string
	for pair := range slices.Chunk(s.do("HGETALL", key).Elems, 2) {
		fields = append(fields, pair[0].Str)
		p["field "+pair[0].Str], p["expiry of "+pair[0].Str] = pair[1].Str, "-1"
	}
	if p["fields"] = strconv.Itoa(len(fields)); fieldTTLs && len(fields) > 0 {
		for i, at := range s.do(append([]string{"HPEXPIRETIME", key, "FIELDS", p["fields"]}, fields...)...).Elems {
			p["expiry of "+fields[i]] = format(at)
		}
	}
}

// addMap adds the names and values of a RESP2 map, and those of the maps of a stream's groups and consumers.
func (p properties) addMap(prefix string, m client.Value) {
	for pair := range slices.Chunk(m.Elems, 2) {
		switch name, value := pair[0].Str, pair[1]; name {
		case "radix-tree-keys", "radix-tree-nodes", "lag": // not stored, and computed differently by each version
		case "groups", "consumers":
			p[prefix+name] = strconv.Itoa(len(value.Elems))
			for i, e := range value.Elems {
				p.addMap(fmt.Sprintf("%s%s[%d].", prefix, name, i), e)
			}
		default:
			p[prefix+name] = format(value)
		}
	}
}

func format(v client.Value) string {
	switch v.Kind {
	case client.KindInt:
		return strconv.FormatInt(v.Int, 10)
	case client.KindArray:
		parts := make([]string, len(v.Elems))
		for i, e := range v.Elems {
			parts[i] = format(e)
		}
		return "[" + strings.Join(parts, " ") + "]"
	default:
		return strconv.Quote(v.Str)
	}
}

package admin

import (
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// ClientFilter selects the clients of CLIENT LIST and CLIENT KILL. The zero value matches all.
type ClientFilter struct {
	IDs, NotIDs []uint64 // sorted
	// Options holds the other filters by lower-case name. The values are bytes because JSON would alter invalid UTF-8.
	Options  map[string][]byte
	KeepSelf bool
	Self     uint64 // ID of the calling client
}

// Limits of a filter, which must fit into one call to another node.
const (
	maxFilterIDs   = 100_000  // of ID and NOT-ID together
	maxFilterValue = 16 << 10 // bytes
)

// negation is the prefix that inverts a filter.
const negation = "not-"

// clientOption is a filter with one value.
type clientOption struct {
	negatable bool
	// check returns the error reply for an invalid value, or "". name includes the negation. nil accepts all.
	check func(c *command.Ctx, name, value string) string
	match func(i *command.ClientInfo, value []byte) bool
}

var clientOptions = map[string]clientOption{
	"type":     {true, checkType, func(i *command.ClientInfo, v []byte) bool { return is(v, i.Type) }},
	"user":     {true, checkUser, equals(func(i *command.ClientInfo) string { return i.User })},
	"addr":     {true, nil, equals(func(i *command.ClientInfo) string { return i.Addr })},
	"laddr":    {true, nil, equals(func(i *command.ClientInfo) string { return i.LAddr })},
	"ip":       {true, nil, equals(clientIP)},
	"name":     {true, nil, equals(func(i *command.ClientInfo) string { return i.Name })},
	"lib-name": {true, nil, equals(func(i *command.ClientInfo) string { return i.LibName })},
	"lib-ver":  {true, nil, equals(func(i *command.ClientInfo) string { return i.LibVer })},
	"db":       {true, checkDB, equals(func(i *command.ClientInfo) string { return strconv.Itoa(i.DB) })},
	"flags":    {true, checkLetters("ABEIMNOPRSTUbcdeirtux"), hasLetters(command.ClientFlags)},
	"capa":     {true, checkLetters(capaRedirect), hasLetters(func(i *command.ClientInfo) string { return i.Capa })},
	"maxage":   {false, checkSeconds, atLeast(func(i *command.ClientInfo) int64 { return i.AgeSec })},
	"idle":     {false, checkSeconds, atLeast(func(i *command.ClientInfo) int64 { return i.IdleSec })},
}

// equals matches no client for an empty value, such as an unset shell variable.
func equals(field func(*command.ClientInfo) string) func(*command.ClientInfo, []byte) bool {
	return func(i *command.ClientInfo, v []byte) bool { return len(v) > 0 && field(i) == string(v) }
}

func hasLetters(field func(*command.ClientInfo) string) func(*command.ClientInfo, []byte) bool {
	return func(i *command.ClientInfo, v []byte) bool { return strings.Trim(string(v), field(i)) == "" }
}

func atLeast(field func(*command.ClientInfo) int64) func(*command.ClientInfo, []byte) bool {
	return func(i *command.ClientInfo, v []byte) bool {
		n, ok := store.ParseInt(v)
		return ok && field(i) >= n
	}
}

// clientIP returns "" for a Unix socket, whose address has the port 0.
func clientIP(i *command.ClientInfo) string {
	if host, port, _ := net.SplitHostPort(i.Addr); port != "0" {
		return host
	}
	return ""
}

// clientTypes are the values of TYPE. Only normal and pubsub occur, since nodes use the bus.
var clientTypes = []string{"normal", "master", "primary", "slave", "replica", "pubsub"}

func checkType(_ *command.Ctx, _, value string) string {
	if !slices.Contains(clientTypes, strings.ToLower(value)) {
		return "ERR Unknown client type '" + value + "'"
	}
	return ""
}

func checkUser(c *command.Ctx, _, value string) string {
	if c.Node.Users().Get(value) == nil {
		return "ERR No such user '" + value + "'"
	}
	return ""
}

func checkDB(_ *command.Ctx, name, value string) string {
	switch db, ok := store.ParseInt([]byte(value)); {
	case !ok || db < math.MinInt32 || db > math.MaxInt32:
		return "ERR " + strings.ToUpper(name) + " is not an integer or out of range"
	case db < 0 || db >= store.Databases:
		return fmt.Sprintf("ERR %s number should be between 0 and %d", strings.ToUpper(name), store.Databases-1)
	}
	return ""
}

func checkSeconds(_ *command.Ctx, name, value string) string {
	switch n, ok := store.ParseInt([]byte(value)); {
	case !ok:
		return "ERR " + name + " is not an integer or out of range"
	case n <= 0:
		return "ERR " + name + " should be greater than 0"
	}
	return ""
}

func checkLetters(known string) func(*command.Ctx, string, string) string {
	return func(_ *command.Ctx, name, value string) string {
		if strings.Trim(value, known) == "" {
			return ""
		}
		filter := "provided"
		if strings.HasPrefix(name, negation) {
			filter = strings.ToUpper(name)
		}
		return "ERR Unknown " + strings.TrimPrefix(name, negation) + " found in the " + filter + " filter: " + value
	}
}

// lookupOption resolves a lower-case name that may be negated.
func lookupOption(name string) (option clientOption, negated, ok bool) {
	name, negated = strings.CutPrefix(name, negation)
	option, ok = clientOptions[name]
	return option, negated, ok && (option.negatable || !negated)
}

// filterName returns arg in lower case if it names a filter, and otherwise "".
func filterName(arg []byte) string {
	if len(arg) > maxFilterValue {
		return ""
	}
	name := strings.ToLower(string(arg))
	if _, _, ok := lookupOption(name); ok || name == "id" || name == "not-id" || name == "skipme" {
		return name
	}
	return ""
}

// Matches reports whether a client passes the filter. No client passes an option that only a newer node knows.
func (f *ClientFilter) Matches(i *command.ClientInfo) bool {
	_, listed := slices.BinarySearch(f.IDs, i.ID)
	_, excluded := slices.BinarySearch(f.NotIDs, i.ID)
	if len(f.IDs) > 0 && !listed || excluded || f.KeepSelf && i.ID == f.Self {
		return false
	}
	for name, value := range f.Options {
		if option, negated, ok := lookupOption(name); !ok || option.match(i, value) == negated {
			return false
		}
	}
	return true
}

// newClientFilter returns a filter for the caller that matches all clients.
func newClientFilter(c *command.Ctx) *ClientFilter {
	f := &ClientFilter{Options: map[string][]byte{}}
	if c.Conn != nil {
		f.Self = c.Conn.ID()
	}
	return f
}

// parse adds filters to f, or writes the error. A repeated filter replaces the earlier one, except that NOT-ID adds.
func (f *ClientFilter) parse(c *command.Ctx, args [][]byte) bool {
	for len(args) > 0 {
		used, refusal := f.add(c, filterName(args[0]), args[1:])
		if refusal == "" && len(f.IDs)+len(f.NotIDs) > maxFilterIDs {
			refusal = fmt.Sprintf("ERR a filter can have at most %d client IDs", maxFilterIDs)
		}
		if refusal != "" {
			c.Out.Error(refusal)
			return false
		}
		args = args[1+used:]
	}
	slices.Sort(f.IDs)
	slices.Sort(f.NotIDs)
	return true
}

// add parses one filter. It returns how many of the values belong to it, or an error reply.
func (f *ClientFilter) add(c *command.Ctx, name string, values [][]byte) (used int, refusal string) {
	switch {
	case name == "" || len(values) == 0:
		return 0, resp.ErrSyntax
	case name == "id":
		f.IDs, refusal = leadingIDs(values, errClientIDZero)
		return len(f.IDs), refusal
	case name == "not-id":
		ids, refusal := leadingIDs(values, resp.ErrSyntax)
		f.NotIDs = append(f.NotIDs, ids...)
		return len(ids), refusal
	case name == "skipme":
		if f.KeepSelf = is(values[0], "yes"); !f.KeepSelf && !is(values[0], "no") {
			refusal = resp.ErrSyntax
		}
	case len(values[0]) > maxFilterValue:
		refusal = fmt.Sprintf("ERR the value of a filter can have at most %d bytes", maxFilterValue)
	default:
		if option, _, _ := lookupOption(name); option.check != nil {
			refusal = option.check(c, name, string(values[0]))
		}
		f.Options[name] = values[0]
	}
	return 1, refusal
}

// leadingIDs parses the integers at the start of args. ifNone is the error reply if there are none.
func leadingIDs(args [][]byte, ifNone string) (ids []uint64, refusal string) {
	for _, arg := range args {
		id, ok := store.ParseInt(arg)
		if !ok {
			break
		}
		if id < 1 {
			return nil, errClientIDZero
		}
		ids = append(ids, uint64(id))
	}
	if len(ids) == 0 {
		return nil, ifNone
	}
	return ids, ""
}

// filterParams documents the named filters, which Valkey has added in version since.
func filterParams(since, names string) (params []command.Param) {
	for name := range strings.FieldsSeq(names) {
		p := command.StrParam(name)
		switch strings.TrimPrefix(name, negation) {
		case "id":
			p = command.IntParam(name).Repeated()
		case "db", "idle", "maxage":
			p = command.IntParam(name)
		case "type":
			p = command.OneOf(name, tokens(clientTypes...)...)
		case "skipme":
			p = command.OneOf(name, tokens("yes", "no")...)
		}
		params = append(params, p.WithToken(strings.ToUpper(name)).AddedIn(since).Opt())
	}
	return params
}

// valkeyFilterParams documents the filters that Redis has in neither command.
func valkeyFilterParams() []command.Param {
	return filterParams("9.0.0", `name idle flags lib-name lib-ver db capa ip not-id not-type not-user not-addr not-laddr
		not-name not-flags not-lib-name not-lib-ver not-db not-capa not-ip`)
}

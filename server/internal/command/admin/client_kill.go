package admin

import (
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// BasicFilter is the form of a [ClientFilter] that nodes of all versions understand. It must get no new field: an older
// node would ignore it, and close too many connections. A zero field matches every client.
type BasicFilter struct {
	ID          uint64
	Type        string
	User        string
	Addr, LAddr *string
	MaxAgeSec   int64
	KeepSelf    bool
	Self        uint64
}

// Basic converts f, and reports whether the result has all of its conditions.
func (f *ClientFilter) Basic() (b BasicFilter, ok bool) {
	b.KeepSelf, b.Self = f.KeepSelf, f.Self
	if len(f.IDs) > 0 {
		b.ID = f.IDs[0]
	}
	for name, value := range f.Options {
		switch text := string(value); name {
		case "type":
			b.Type = strings.ToLower(text)
		case "user":
			b.User = text
		case "addr":
			b.Addr = &text
		case "laddr":
			b.LAddr = &text
		case "maxage":
			b.MaxAgeSec, _ = store.ParseInt(value)
		}
	}
	return b, len(f.IDs) <= 1 && len(f.NotIDs) == 0 && len(b.Filter().Options) == len(f.Options)
}

// Filter is the inverse of [ClientFilter.Basic].
func (b *BasicFilter) Filter() ClientFilter {
	f := ClientFilter{Options: map[string][]byte{}, KeepSelf: b.KeepSelf, Self: b.Self}
	if b.ID != 0 {
		f.IDs = []uint64{b.ID}
	}
	if b.Type != "" {
		f.Options["type"] = []byte(b.Type)
	}
	if b.User != "" {
		f.Options["user"] = []byte(b.User)
	}
	if b.Addr != nil {
		f.Options["addr"] = []byte(*b.Addr)
	}
	if b.LAddr != nil {
		f.Options["laddr"] = []byte(*b.LAddr)
	}
	if b.MaxAgeSec != 0 {
		f.Options["maxage"] = strconv.AppendInt(nil, b.MaxAgeSec, 10)
	}
	return f
}

// exceedsBasicFilter reports whether a call of CLIENT KILL has several IDs, or a filter that BasicFilter lacks.
func exceedsBasicFilter(args [][]byte) bool {
	for args = args[2:]; len(args) >= 2; args = args[2:] {
		switch filterName(args[0]) {
		case "id":
			if ids, _ := leadingIDs(args[1:], ""); len(ids) > 1 {
				return true
			}
		case "", "type", "user", "addr", "laddr", "maxage", "skipme":
		default:
			return true
		}
	}
	return false
}

// clientKill implements CLIENT KILL addr:port and CLIENT KILL filter value [filter value ...].
func clientKill(c *command.Ctx) {
	f, args := newClientFilter(c), c.Args[2:]
	old := len(args) == 1
	if old {
		args = [][]byte{[]byte("addr"), args[0]}
	}
	if f.KeepSelf = !old; !f.parse(c, args) {
		return
	}
	n := scopeOf(c).KillClients(f)
	switch {
	case !old:
		c.Out.Int(int64(n))
	case n == 0:
		c.Out.Error(errNoSuchClient)
	default:
		c.Out.OK()
	}
}

var clientKillHistory = [][2]string{
	{"2.8.12", "Accepts multiple filters."},
	{"2.8.12", "Accepts `ID`."},
	{"3.2.0", "Accepts `TYPE master`."},
	{"5.0.0", "Accepts `TYPE replica` as an alias of `TYPE slave`."},
	{"6.2.0", "Accepts `LADDR`."},
	{"7.4.0", "Accepts `MAXAGE`."},
}

func clientKillParams() []command.Param {
	old := command.StrParam("old-format").WithDisplay("ip:port")
	old.DeprecatedSince = "2.8.12"
	return []command.Param{command.OneOf("filter", old, command.Param{
		Name: "new-format", Type: command.TypeOneOf, Multiple: true, Sub: append([]command.Param{
			command.IntParam("client-id").WithToken("ID").AddedIn("2.8.12").Opt(),
			{
				Name: "client-type", Type: command.TypeOneOf, Token: "TYPE", Since: "2.8.12", Optional: true,
				Sub: []command.Param{
					command.TokenParam("normal", "NORMAL"), command.TokenParam("master", "MASTER").AddedIn("3.2.0"), command.TokenParam("slave", "SLAVE"),
					command.TokenParam("replica", "REPLICA").AddedIn("5.0.0"), command.TokenParam("pubsub", "PUBSUB"),
				},
			},
			command.StrParam("username").WithToken("USER").Opt(),
			command.StrParam("addr").WithDisplay("ip:port").WithToken("ADDR").Opt(),
			command.StrParam("laddr").WithDisplay("ip:port").WithToken("LADDR").AddedIn("6.2.0").Opt(),
			command.OneOf("skipme", command.TokenParam("yes", "YES"), command.TokenParam("no", "NO")).WithToken("SKIPME").Opt(),
			command.IntParam("maxage").WithToken("MAXAGE").AddedIn("7.4.0").Opt(),
		}, valkeyFilterParams()...),
	})}
}

package admin

import (
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// KillFilter holds the options of CLIENT KILL. A zero field matches every client. The addresses are pointers so that an
// empty one, such as an unset shell variable, matches no client instead of all.
type KillFilter struct {
	ID          uint64
	Type        string
	User        string
	Addr, LAddr *string
	MaxAgeSec   int64
	KeepSelf    bool
	Self        uint64 // ID of the calling client
}

// Matches reports whether a client passes the filter.
func (f *KillFilter) Matches(i *command.ClientInfo) bool {
	switch {
	case f.ID != 0 && i.ID != f.ID,
		f.Type != "" && i.Type != f.Type,
		f.User != "" && i.User != f.User,
		f.Addr != nil && i.Addr != *f.Addr,
		f.LAddr != nil && i.LAddr != *f.LAddr,
		f.MaxAgeSec != 0 && i.AgeSec < f.MaxAgeSec,
		f.KeepSelf && i.ID == f.Self:
		return false
	}
	return true
}

// clientKill implements CLIENT KILL addr:port and CLIENT KILL option value [option value ...].
func clientKill(c *command.Ctx) {
	var f KillFilter
	old := len(c.Args) == 3
	if old {
		f.Addr = address(c.Args[2])
	} else if f.KeepSelf = true; !parseKill(c, &f) {
		return
	}
	if c.Conn != nil {
		f.Self = c.Conn.ID()
	}
	n := scopeOf(c).KillClients(&f)
	switch {
	case !old:
		c.Out.Int(int64(n))
	case n == 0:
		c.Out.Error(errNoSuchClient)
	default:
		c.Out.OK()
	}
}

// maxAddress is the length at which an address argument is truncated. No real address is that long.
const maxAddress = 1 << 10

func address(arg []byte) *string {
	s := string(arg[:min(len(arg), maxAddress)])
	return &s
}

// parseKill reads the options of CLIENT KILL, or writes the error.
func parseKill(c *command.Ctx, f *KillFilter) bool {
	args := c.Args[2:]
	for ; len(args) >= 2; args = args[2:] {
		opt, v := args[0], args[1]
		switch {
		case is(opt, "id"):
			id, ok := store.ParseInt(v)
			if !ok || id < 1 {
				c.Out.Error(errClientIDZero)
				return false
			}
			f.ID = uint64(id)
		case is(opt, "type"):
			var ok bool
			if f.Type, ok = clientType(c, v); !ok {
				return false
			}
		case is(opt, "user"):
			if c.Node.Users().Get(string(v)) == nil {
				c.Out.Error("ERR No such user '" + string(v) + "'")
				return false
			}
			f.User = string(v)
		case is(opt, "addr"):
			f.Addr = address(v)
		case is(opt, "laddr"):
			f.LAddr = address(v)
		case is(opt, "skipme") && is(v, "yes"):
			f.KeepSelf = true
		case is(opt, "skipme") && is(v, "no"):
			f.KeepSelf = false
		case is(opt, "maxage"):
			age, ok := store.ParseInt(v)
			switch {
			case !ok || age > math.MaxInt32:
				c.Out.Error(errMaxAge)
				return false
			case age <= 0:
				c.Out.Error(errMaxAgeZero)
				return false
			}
			f.MaxAgeSec = age
		default:
			c.Out.Error(resp.ErrSyntax)
			return false
		}
	}
	if len(args) != 0 {
		c.Out.Error(resp.ErrSyntax)
		return false
	}
	return true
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
		Name: "new-format", Type: command.TypeOneOf, Multiple: true, Sub: []command.Param{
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
		},
	})}
}

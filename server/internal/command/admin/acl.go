package admin

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// UserStore holds the cluster's users. All methods but Users may wait for other nodes, and must limit that time. Errors
// are client replies without the leading "-", and never quote a password.
type UserStore interface {
	Users() *acl.Users
	SetUser(ctx context.Context, name string, rules []string) error
	DeleteUsers(ctx context.Context, names []string) (deleted int, err error)
	Load(ctx context.Context) error
	Save(ctx context.Context) error
	Log(ctx context.Context, n int) []acl.Entry // of all nodes that respond, newest first
	ResetLog(ctx context.Context)
}

const (
	aclLogDefault      = 10 // entries
	genPassDefaultBits = 256
	genPassMaxBits     = 4096
)

// withStore wraps a handler that needs the node's [UserStore].
func withStore(fn func(*command.Ctx, UserStore)) command.Func {
	return func(c *command.Ctx) {
		if n, ok := c.Node.(interface{ UserStore() UserStore }); ok && n.UserStore() != nil {
			fn(c, n.UserStore())
			return
		}
		c.Out.Error("ERR this node does not manage users")
	}
}

func aclSetUser(c *command.Ctx, s UserStore) {
	command.ReplyOKOrError(c, s.SetUser(context.Background(), string(c.Args[2]), copyStrings(c.Args[3:])))
}

func aclDelUser(c *command.Ctx, s UserStore) {
	names := copyStrings(c.Args[2:])
	if slices.Contains(names, acl.DefaultName) {
		c.Out.Error("ERR The 'default' user cannot be removed")
		return
	}
	n, err := s.DeleteUsers(context.Background(), names)
	if err != nil {
		c.Out.Error(err.Error())
		return
	}
	c.Out.Int(int64(n))
}

func aclLoad(c *command.Ctx, s UserStore) { command.ReplyOKOrError(c, s.Load(context.Background())) }

func aclSave(c *command.Ctx, s UserStore) { command.ReplyOKOrError(c, s.Save(context.Background())) }

func aclList(c *command.Ctx, s UserStore) { writeUsers(c, s.Users().All(), (*acl.User).Line) }

func aclUsers(c *command.Ctx, s UserStore) { writeUsers(c, s.Users().All(), (*acl.User).Name) }

func writeUsers(c *command.Ctx, users []*acl.User, text func(*acl.User) string) {
	c.Out.Array(len(users))
	for _, u := range users {
		c.Out.BulkString(text(u))
	}
}

func aclGetUser(c *command.Ctx, s UserStore) {
	u := s.Users().Get(string(c.Args[2]))
	if u == nil {
		c.Out.Null()
		return
	}
	rights := u.Rights()
	c.Out.Map(6)
	writeStrings(c, writeName(c, "flags").Set, u.Flags())
	writeStrings(c, writeName(c, "passwords").Array, u.PasswordHashes())
	writeRights(c, rights[0])
	writeName(c, "selectors").Array(len(rights) - 1)
	for _, r := range rights[1:] {
		c.Out.Map(3)
		writeRights(c, r)
	}
}

func writeRights(c *command.Ctx, r acl.Rights) {
	writeName(c, "commands").BulkString(r.Commands)
	writeName(c, "keys").BulkString(r.Keys)
	writeName(c, "channels").BulkString(r.Channels)
}

func aclDryRun(c *command.Ctx, s UserStore) {
	row, args := c.Table.Resolve(c.Args[3:])
	switch u := s.Users().Get(string(c.Args[2])); {
	case u == nil:
		c.Out.Error("ERR User '" + command.Preview(c.Args[2]) + "' not found")
	case row == nil:
		c.Out.Error("ERR Command '" + command.Preview(args[0]) + "' not found")
	case !row.ArityOK(len(args)) && !row.HasUnpairedKey(len(args)):
		c.Out.Error(c.Table.CheckError(args))
	default:
		if d := command.Authorize(u, row, args); d.Denied() {
			c.Out.BulkString(d.Explain(u.Name()))
		} else {
			c.Out.OK()
		}
	}
}

func aclCat(c *command.Ctx) {
	switch len(c.Args) {
	case 2:
		writeStrings(c, c.Out.Array, c.Table.ACL().Categories().Names())
	case 3:
		name := command.Preview(c.Args[2])
		category := acl.CategoryNamed(name) & c.Table.ACL().Categories()
		if category == 0 {
			c.Out.Error("ERR Unknown category '" + name + "'")
			return
		}
		var names []string
		for i := range c.Table.Len() {
			if r := c.Table.At(i); r.Categories()&category != 0 {
				names = append(names, r.FullName())
			}
		}
		writeStrings(c, c.Out.Array, names)
	default:
		wrongSubcommand(c, "ACL")
	}
}

func aclGenPass(c *command.Ctx) {
	switch bits, ok := aclNumber(c, genPassDefaultBits); {
	case !ok:
	case bits <= 0 || bits > genPassMaxBits:
		c.Out.Error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
	default:
		random := make([]byte, (bits+7)/8)
		_, _ = rand.Read(random) // never fails
		c.Out.BulkString(hex.EncodeToString(random)[:(bits+3)/4])
	}
}

func aclLog(c *command.Ctx, s UserStore) {
	if len(c.Args) == 3 && is(c.Args[2], "reset") {
		s.ResetLog(context.Background())
		c.Out.OK()
		return
	}
	count, ok := aclNumber(c, aclLogDefault)
	if !ok {
		return
	}
	entries := s.Log(context.Background(), int(min(max(count, 0), math.MaxInt32)))
	now := time.Now().UnixMilli()
	c.Out.Array(len(entries))
	for i := range entries {
		e := &entries[i]
		c.Out.Map(10)
		writeName(c, "count").Int(e.Count)
		writeName(c, "reason").BulkString(e.Reason)
		writeName(c, "context").BulkString(string(e.Context))
		writeName(c, "object").BulkString(e.Object)
		writeName(c, "username").BulkString(e.User)
		writeName(c, "age-seconds").Double(float64(max(now-e.Updated/1000, 0)) / 1000)
		writeName(c, "client-info").BulkString(e.Client)
		writeName(c, "entry-id").Int(e.ID)
		writeName(c, "timestamp-created").Int(e.Created / 1000)
		writeName(c, "timestamp-last-updated").Int(e.Updated / 1000)
	}
}

// aclNumber returns the optional integer that is a subcommand's only argument, or writes the error.
func aclNumber(c *command.Ctx, byDefault int64) (n int64, ok bool) {
	switch len(c.Args) {
	case 2:
		return byDefault, true
	case 3:
		if n, ok = store.ParseInt(c.Args[2]); !ok {
			c.Out.Error(resp.ErrNotInteger)
		}
	default:
		wrongSubcommand(c, "ACL")
	}
	return n, ok
}

func copyStrings(args [][]byte) []string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = string(arg)
	}
	return words
}

// writeStrings writes the header of an array or set, and its elements.
func writeStrings(c *command.Ctx, header func(n int), words []string) {
	header(len(words))
	for _, w := range words {
		c.Out.BulkString(w)
	}
}

package command

import (
	"cmp"
	"math"
	"net"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// The syntax of MIGRATE, which package migrate runs on the client's node, and RESTORE-ASKING.

// Migration is a parsed MIGRATE call. Its slices alias the arguments.
type Migration struct {
	Addr          string
	DB            int64
	Timeout       time.Duration // of each wait for the target
	Copy, Replace bool
	Auth          [][]byte // the arguments of AUTH, or nil
	Keys          [][]byte
}

const (
	migrateKeyAt     = 3
	migrateOptionsAt = 6

	errMigrateKeys = "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string"
)

// ParseMigration returns the call, or the text of an error reply.
func ParseMigration(args [][]byte) (m Migration, errText string) {
	if _, errText = m.parseOptions(args); errText != "" {
		return m, errText
	}
	db, dbOK := store.ParseInt(args[4])
	millis, ok := store.ParseInt(args[5])
	if !ok || !dbOK {
		return m, resp.ErrNotInteger
	}
	m.Addr, m.DB, m.Timeout = net.JoinHostPort(string(args[1]), string(args[2])), db, time.Second
	if millis > 0 {
		m.Timeout = time.Duration(min(millis, math.MaxInt32)) * time.Millisecond
	}
	return m, ""
}

// parseOptions returns the position of m.Keys. Like Redis's key lookup, it finds them even behind an unknown option.
func (m *Migration) parseOptions(args [][]byte) (keysAt int, errText string) {
	for i := migrateOptionsAt; i < len(args); i++ {
		switch arg, rest := args[i], args[i+1:]; {
		case IsWord(arg, "copy"):
			m.Copy = true
		case IsWord(arg, "replace"):
			m.Replace = true
		case IsWord(arg, "auth") && len(rest) >= 1:
			m.Auth, i = rest[:1], i+1
		case IsWord(arg, "auth2") && len(rest) >= 2:
			m.Auth, i = rest[:2], i+2
		case !IsWord(arg, "keys"):
			errText = resp.ErrSyntax
		case len(args[migrateKeyAt]) > 0:
			return 0, cmp.Or(errText, errMigrateKeys)
		default:
			m.Keys = rest
			return i + 1, errText
		}
	}
	m.Keys = args[migrateKeyAt : migrateKeyAt+1]
	return migrateKeyAt, errText
}

func migrateKeys(args [][]byte, dst []int) ([]int, error) {
	var m Migration
	at, _ := m.parseOptions(args)
	for i := range m.Keys {
		dst = append(dst, at+i)
	}
	return dst, nil
}

// migrateSecret looks only at the preceding words, so that it also hides the password of a malformed call.
func migrateSecret(args [][]byte, i int) bool {
	return i > migrateKeyAt && (IsWord(args[i-1], "auth") || IsWord(args[i-1], "auth2") || IsWord(args[i-2], "auth2"))
}

func migrateRows() []*Row {
	const moved = KeyRW | KeyAccess | KeyDelete
	return []*Row{restoreAskingRow(), {
		Name: "migrate", Arity: -6, Flags: Write | MovableKeys | NoMulti | NoScript, Op: OpMigrate,
		FirstKey: migrateKeyAt, LastKey: migrateKeyAt, KeyStep: 1, Keys: migrateKeys,
		ACL:   []string{"keyspace", "dangerous"},
		Group: "generic", Since: "2.6.0", Needs: Always(feature.Redis8),
		Complexity: "That of `DUMP`, `RESTORE` and `DEL` for each key",
		Summary:    "Moves or copies keys to another server.",
		Tips:       []string{"nondeterministic_output"},
		Specs: []KeySpec{
			OneKeySpec(moved, migrateKeyAt),
			{Flags: moved | KeyIncomplete, Search: SearchKeyword, Keyword: "KEYS", StartFrom: -2, Find: FindRange, LastKey: -1, KeyStep: 1},
		},
		Params: []Param{
			StrParam("host"),
			IntParam("port"),
			OneOf("key-selector", KeyParam("key", 0), TokenParam("empty-string", `""`)),
			IntParam("destination-db"),
			IntParam("timeout"),
			TokenParam("copy", "COPY").AddedIn("3.0.0").Opt(),
			TokenParam("replace", "REPLACE").AddedIn("3.0.0").Opt(),
			OneOf("authentication",
				StrParam("auth").WithDisplay("password").WithToken("AUTH").AddedIn("4.0.7"),
				BlockParam("auth2", StrParam("username"), StrParam("password")).WithToken("AUTH2").AddedIn("6.0.0"),
			).Opt(),
			KeyParam("keys", 1).WithDisplay("key").WithToken("KEYS").AddedIn("3.0.6").Opt().Repeated(),
		},
		History: [][2]string{
			{"3.0.0", "Accepts `COPY` and `REPLACE`."},
			{"3.0.6", "Accepts `KEYS`."},
			{"4.0.7", "Accepts `AUTH`."},
			{"6.0.0", "Accepts `AUTH2`."},
		},
		Note: "Blocks no other client, and keeps a key that changes meanwhile. Not allowed in `MULTI` or scripts. " +
			"See [MIGRATE](migrate-command.md).",
		Secret: migrateSecret,
		Fn: func(c *Ctx) { // sessions run the command themselves
			_, errText := ParseMigration(c.Args)
			c.Out.Error(cmp.Or(errText, ErrNoConn))
		},
	}}
}

// restoreAskingRow is RESTORE under the name that MIGRATE uses on a node of a Redis Cluster.
func restoreAskingRow() *Row {
	rows := dumpRows()
	r := rows[slices.IndexFunc(rows, func(r *Row) bool { return r.Name == "restore" })]
	r.Name, r.Group, r.Since, r.Note = "restore-asking", "server", "3.0.0", ""
	r.Summary = "Does the same as `RESTORE`. Cluster nodes send it for `MIGRATE`."
	r.Flags |= Asking | SysCmd
	return r
}

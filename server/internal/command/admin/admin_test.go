package admin

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/resp"
)

// TestAdminScripts runs sequences of commands. In a reply, "|" stands for CRLF, and a trailing "..." matches any rest.
func TestAdminScripts(t *testing.T) {
	type step struct{ command, reply string }
	for _, tc := range []struct {
		name  string
		setup func(a *admin)
		steps []step
		check func(t *testing.T, a *admin)
	}{
		{name: "login", setup: func(a *admin) {
			a.node.password = "secret"
			a.conn.authenticated = false
		}, steps: []step{
			{"AUTH wrong", "-" + resp.ErrWrongPass + "|"},
			{"AUTH default wrong", "-" + resp.ErrWrongPass + "|"},
			{"AUTH other secret", "-" + resp.ErrWrongPass + "|"},
			{"HELLO", "-" + errHelloAuth + "|"},
			{"HELLO 3", "-" + errHelloAuth + "|"},
			{"HELLO 3 AUTH default wrong", "-" + resp.ErrWrongPass + "|"},
			{"HELLO 3 AUTH default wrong SETNAME x", "-" + resp.ErrWrongPass + "|"},
			{"HELLO 3 SETNAME x AUTH default secret", "%7|$6|server|$5|redis|$7|version|$5|7.4.0|$5|proto|:3|$2|id|:7|" +
				"$4|mode|$7|cluster|$4|role|$6|master|$7|modules|" + moduleList},
			{"CLIENT GETNAME", "$1|x|"},
			{"AUTH secret", "+OK|"},
		}, check: func(t *testing.T, a *admin) {
			if !a.conn.authenticated || a.conn.info.User != command.DefaultUser || a.conn.info.Proto != 3 {
				t.Errorf("the session: %+v", a.conn)
			}
		}},
		{name: "a refused HELLO changes nothing", steps: []step{
			{"HELLO 3 SETNAME good FOO", "-ERR Syntax error in HELLO option 'FOO'|"},
			{"CLIENT GETNAME", "$-1|"},
			{"HELLO 2", "*14|..."},
		}},
		{name: "session state", steps: []step{
			{"SELECT 5", "+OK|"},
			{"READONLY", "+OK|"},
			{"ASKING", "+OK|"},
			{"CLIENT NO-TOUCH ON", "+OK|"},
			{"CLIENT NO-EVICT ON", "+OK|"},
			{"CLIENT SETINFO lib-name go-redis(,go1.26)", "+OK|"},
			{"CLIENT SETINFO LIB-VER 9.1", "+OK|"},
			{"CLIENT SETINFO lib-x y", "-ERR Unrecognized option 'lib-x'|"},
			{"CLIENT SETINFO LIB-VER \"a b\"", "-ERR LIB-VER cannot contain spaces, newlines or special characters.|"},
			{"CLIENT ID", ":7|"},
			{"CLIENT INFO", "$297|id=7 addr=127.0.0.1:1000 laddr=127.0.0.1:7000 fd=9 name= age=5 idle=0 flags=eT db=5 sub=0 psub=0 " +
				"ssub=0 multi=-1 watch=0 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r " +
				"cmd=client|info user=default redir=-1 resp=2 lib-name=go-redis(,go1.26) lib-ver=9.1\n|"},
			{"CLIENT SETINFO LIB-NAME \"\"", "+OK|"},
			{"CLIENT INFO", "$280|id=7 addr=127.0.0.1:1000 laddr=127.0.0.1:7000 fd=9 name= age=5 idle=0 flags=eT db=5 sub=0 psub=0 " +
				"ssub=0 multi=-1 watch=0 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=0 events=r " +
				"cmd=client|info user=default redir=-1 resp=2 lib-name= lib-ver=9.1\n|"},
		}, check: func(t *testing.T, a *admin) {
			if a.conn.info.DB != 5 || !a.conn.readOnly || !a.conn.asking {
				t.Errorf("the session: %+v", a.conn)
			}
		}},
		{
			name: "reset", steps: []step{{"HELLO 3", "%7|..."}, {"RESET", "+RESET|"}, {"CLIENT GETNAME", "$-1|"}},
			check: func(t *testing.T, a *admin) {
				if !a.conn.wasReset {
					t.Error("the session was not reset")
				}
			},
		},
		{name: "quit", steps: []step{{"QUIT", "+OK|"}}, check: closes(true)},
		{name: "reply off", steps: []step{{"CLIENT REPLY OFF", ""}}, check: replyMode(command.ReplyOff)},
		{name: "reply skip", steps: []step{{"CLIENT REPLY SKIP", ""}}, check: replyMode(command.ReplySkip)},
		{name: "reply on", steps: []step{{"CLIENT REPLY OFF", ""}, {"CLIENT REPLY ON", "+OK|"}}, check: replyMode(command.ReplyOn)},
		{name: "client list", steps: []step{
			{"CLIENT LIST ID 8", "$271|id=8 ..."},
			{"CLIENT LIST ID 9 100 8", "$540|id=9 addr=127.0.0.2:1001 laddr=127.0.0.9:7000 fd=0 name= age=50 idle=0 flags=r ..."},
			{"CLIENT LIST TYPE PUBSUB", "$0||"},
			{"CLIENT LIST TYPE Normal", "$816|..."},
		}},
		{name: "client list asks once", steps: []step{{"CLIENT LIST ID 9 100 8 9", "$809|..."}}, check: func(t *testing.T, a *admin) {
			if a.node.listed != 1 {
				t.Errorf("all clients were asked for %d times", a.node.listed)
			}
		}},
		{name: "kill by old form", steps: []step{
			{"CLIENT KILL 127.0.0.1:1001", "+OK|"},
			{"CLIENT KILL 127.0.0.1:1001", "-ERR No such client|"},
		}, check: onlyLeft(9)},
		{name: "kill nobody", steps: []step{ // an empty address, such as an unset shell variable, matches no client
			{`CLIENT KILL ""`, "-ERR No such client|"},
			{`CLIENT KILL ADDR "" SKIPME no`, ":0|"},
			{`CLIENT KILL LADDR ""`, ":0|"},
			{"CLIENT KILL ID 9", ":1|"},
		}, check: onlyLeft(8)},
		{name: "kill by age", steps: []step{
			{"CLIENT KILL MAXAGE 0", "-ERR maxage should be greater than 0|"},
			{"CLIENT KILL MAXAGE x", "-ERR maxage is not an integer or out of range|"},
			{"CLIENT KILL MAXAGE 60", ":1|"},
		}, check: onlyLeft(9)},
		{name: "kill by all filters", steps: []step{
			{"CLIENT KILL ADDR 127.0.0.2:1001 LADDR 127.0.0.9:7000 TYPE normal USER default ID 8", ":0|"},
			{"CLIENT KILL ADDR 127.0.0.2:1001 LADDR 127.0.0.9:7000 TYPE normal USER default ID 9", ":1|"},
		}, check: onlyLeft(8)},
		{name: "kill all but oneself", steps: []step{{"CLIENT KILL TYPE normal SKIPME yes", ":2|"}}, check: closes(false)},
		{name: "kill all", steps: []step{{"CLIENT KILL TYPE normal SKIPME no", ":3|"}}, check: closes(true)},
		{name: "kill oneself by address", steps: []step{{"CLIENT KILL 127.0.0.1:1000", "+OK|"}}, check: closes(true)},
		{
			name: "unblock", steps: []step{{"CLIENT UNBLOCK 7", ":1|"}, {"CLIENT UNBLOCK 8 TIMEOUT", ":0|"}, {"CLIENT UNBLOCK 9 error", ":0|"}},
			check: func(t *testing.T, a *admin) {
				if got := strings.Join(a.node.unblocked, ","); got != "7 false,8 false,9 true" {
					t.Errorf("unblocked %q", got)
				}
			},
		},
		{name: "config", steps: []step{
			{"CONFIG GET save appendonly", "*4|$4|save|$0||$10|appendonly|$2|no|"},
			{"CONFIG SET maxmemory 5 save x", "+OK|"},
			{"CONFIG SET maxmemory 6 nosuch x", "-ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'|"},
			{"CONFIG GET maxmemory", "*2|$9|maxmemory|$1|5|"},
			{"CONFIG RESETSTAT", "+OK|"},
		}, check: func(t *testing.T, a *admin) {
			if a.node.resets != 1 {
				t.Errorf("the statistics were reset %d times", a.node.resets)
			}
		}},
		{name: "shutdown", steps: []step{{"SHUTDOWN", ""}}, check: stopped("later")},
		{name: "shutdown now", steps: []step{{"SHUTDOWN NOSAVE NOW", ""}}, check: stopped("now")},
		{name: "shutdown would lose data", steps: []step{{"SHUTDOWN SAVE", "-" + errShutdownSave + "|"}}, check: stopped("")},
		{
			name: "shutdown with a journal", setup: func(a *admin) { a.node.stats.Persistence.Enabled = true },
			steps: []step{{"SHUTDOWN SAVE", ""}}, check: stopped("later"),
		},
		{name: "shutdown by force", steps: []step{{"SHUTDOWN SAVE FORCE", ""}}, check: stopped("later")},
		{name: "no shutdown to abort", steps: []step{{"SHUTDOWN ABORT", "-" + errShutdownAbort + "|"}, {"SHUTDOWN ABORT NOW", "-ERR syntax error|"}}, check: stopped("")},
		{
			name: "a shutdown that is aborted", setup: func(a *admin) { a.node.shutdownErr = errors.New("ERR no") },
			steps: []step{{"SHUTDOWN", "-" + errShutdownSave + "|"}, {"SHUTDOWN abort", "+OK|"}}, check: closes(false),
		},
		{name: "memory and debug", setup: func(a *admin) {
			a.put("k", "hello")
			a.put("n", "12345")
			a.put("e", "")
		}, steps: []step{
			{"MEMORY USAGE nokey", "$-1|"},
			{"MEMORY USAGE k", ":..."},
			{"MEMORY USAGE k SAMPLES 0", ":..."},
			{"DEBUG OBJECT nokey", "-ERR no such key|"},
			{"DEBUG OBJECT k", "+Value at:0x0 refcount:1 encoding:embstr serializedlength:6 lru:5501184 lru_seconds_idle:0|"},
			{"DEBUG OBJECT n", "+Value at:0x0 refcount:1 encoding:int serializedlength:3 ..."},
			{"DEBUG OBJECT e", "+Value at:0x0 refcount:1 encoding:embstr serializedlength:1 ..."},
			{"DEBUG SLEEP x", "-ERR value is not a valid float|"},
			{"DEBUG SLEEP -1", "-ERR value is not a valid float|"},
			{"DEBUG SLEEP nan", "-ERR value is not a valid float|"},
			{"DEBUG SLEEP 0.001", "+OK|"},
			{"DEBUG SEGFAULT", "-ERR unknown subcommand 'SEGFAULT'. Try DEBUG HELP.|"},
		}},
		{name: "sleep is the caller's", steps: []step{{"DEBUG SLEEP 1e300", "+OK|"}}, check: func(t *testing.T, a *admin) {
			if d := a.ctx.TakeReplyDelay(); d != debugSleepMax {
				t.Errorf("the reply is to be held back for %v", d)
			}
		}},
		{name: "time", steps: []step{{"TIME", "*2|$10|..."}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			a := newAdmin(t)
			if tc.setup != nil {
				tc.setup(a)
			}
			for _, s := range tc.steps {
				a.expect(s.command, s.reply)
			}
			if tc.check != nil {
				tc.check(t, a)
			}
		})
	}
}

// expect runs a command and compares its reply, in the notation of TestAdminScripts.
func (a *admin) expect(command, want string) {
	a.tb.Helper()
	got := strings.ReplaceAll(a.do(command), "\r\n", "|")
	if begin, open := strings.CutSuffix(want, "..."); got != want && (!open || !strings.HasPrefix(got, begin)) {
		a.tb.Errorf("%s\n got %q\nwant %q", command, got, want)
	}
}

func closes(want bool) func(*testing.T, *admin) {
	return func(t *testing.T, a *admin) {
		if a.conn.closing != want {
			t.Errorf("the session closes: %v, want %v", a.conn.closing, want)
		}
	}
}

func replyMode(want command.ReplyMode) func(*testing.T, *admin) {
	return func(t *testing.T, a *admin) {
		if a.conn.mode != want {
			t.Errorf("the reply mode is %d, want %d", a.conn.mode, want)
		}
	}
}

// onlyLeft checks which of the other sessions is left.
func onlyLeft(id uint64) func(*testing.T, *admin) {
	return func(t *testing.T, a *admin) {
		if len(a.node.others) != 1 || a.node.others[0].ID != id {
			t.Errorf("left are %+v, want only %d", a.node.others, id)
		}
	}
}

func stopped(want string) func(*testing.T, *admin) {
	return func(t *testing.T, a *admin) {
		if a.node.shutdown != want || a.conn.closing != (want != "") {
			t.Errorf("shutdown %q, closing %v; want %q", a.node.shutdown, a.conn.closing, want)
		}
	}
}

// TestHelp checks that each HELP reply lists exactly the existing subcommands.
func TestHelp(t *testing.T) {
	a := newAdmin(t)
	for _, r := range a.ctx.Table.Rows() {
		if len(r.Sub) == 0 || r.Module() != "" { // a module has its own format
			continue
		}
		help := a.do(r.Name + " HELP")
		if !strings.Contains(help, "+"+strings.ToUpper(r.Name)+" <subcommand> [<arg> [value] [opt] ...]. Subcommands are:\r\n") ||
			!strings.HasSuffix(help, "+HELP\r\n+    Print this help.\r\n") {
			t.Errorf("%s HELP has not Redis's frame: %q", r.Name, help)
		}
		described := map[string]bool{}
		for line := range strings.SplitSeq(help, "\r\n") {
			word, _, _ := strings.Cut(strings.TrimPrefix(line, "+"), " ")
			described[strings.ToLower(word)] = word != ""
		}
		for _, s := range r.Sub {
			if !described[s.Name] {
				t.Errorf("%s HELP does not list %s", r.Name, s.Name)
			}
			delete(described, s.Name)
		}
		delete(described, r.Name)
		for word, real := range described {
			if real && !strings.HasPrefix(word, "*") && !strings.HasPrefix(word, "(") {
				t.Errorf("%s HELP lists %q, which does not exist", r.Name, word)
			}
		}
	}
}

// TestWithoutSession checks that no command panics without a session, as when it arrives over the bus.
func TestWithoutSession(t *testing.T) {
	a := newAdmin(t)
	a.ctx.Conn = nil
	for i := range a.ctx.Table.Len() {
		r := a.ctx.Table.At(i)
		if r.Route != command.Local || r.Fn == nil || r.FullName() == "debug|sleep" {
			continue
		}
		call := strings.Split(r.FullName(), "|")
		for len(call) < max(r.Arity, -r.Arity) {
			call = append(call, fmt.Sprint(len(call)))
		}
		a.do(strings.Join(call, " "))
	}
}

// TestManyArguments checks that CONFIG and COMMAND are offloaded when many arguments could stall the event loop.
func TestManyArguments(t *testing.T) {
	many := strings.Repeat(" x", 1000)
	for text, want := range map[string]bool{
		"CONFIG SET maxmemory 1":                   true,
		"CONFIG SET" + many:                        true,
		"COMMAND":                                  true,
		"COMMAND DOCS":                             true,
		"COMMAND DOCS get":                         false,
		"COMMAND DOCS" + many:                      true,
		"COMMAND INFO":                             true,
		"COMMAND INFO get set":                     false,
		"COMMAND INFO" + many:                      true,
		"COMMAND GETKEYS GET x":                    false,
		"COMMAND GETKEYS MGET" + many:              true,
		"COMMAND GETKEYSANDFLAGS GET x":            false,
		"COMMAND GETKEYSANDFLAGS MGET" + many:      true,
		"CONFIG GET *":                             false,
		"CONFIG GET a b c*":                        false,
		"CONFIG GET " + strings.Repeat("x ", 1000): true,
		"CONFIG GET " + strings.Repeat("*", 1000):  true,
	} {
		args := splitArgs(t, text)
		if got := all.NewTable(Rows()).Lookup(args).IsSlow(args); got != want {
			t.Errorf("%.40s: %v", text, got)
		}
	}
}

// TestDescriptionsAreBounded checks that a request is rejected if it repeats a command or client for megabytes of
// reply. A few repeats and unknown names are fine.
func TestDescriptionsAreBounded(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	a := newAdmin(t)
	for _, name := range []string{"COMMAND DOCS client", "COMMAND INFO client", "CLIENT LIST ID 8"} {
		begin, again := name[:strings.LastIndexByte(name, ' ')], name[strings.LastIndexByte(name, ' '):]
		a.expect(begin+strings.Repeat(again, 100_000), "-"+command.ErrTooManyRepeats+"|")
		if got := a.do(begin + strings.Repeat(again, 100)); len(got) < 90*len(a.do(name)) {
			t.Errorf("%s, a hundred times: %.100q", name, got)
		}
		if got := a.do(begin + strings.Repeat(" 99", 100_000) + again); got[0] == '-' || len(got) < 100 {
			t.Errorf("%s, after many that do not exist: %.100q", name, got)
		}
	}
}

package config

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// plainConf is a well-formed config file, from which the tests derive variants.
const plainConf = `# A node of the shop's cache: größer als früher.
port 7100
bind 127.0.0.1 ::1
dir /data/node-1

maxmemory 512mb
maxmemory-policy allkeys-lru
requirepass "correct horse"
client-output-buffer-limit normal 1mb 512kb 10
timeout 300
protected-mode yes
zone rack-4
client-mode cluster
`

// utf16Of encodes text as UTF-16, with a byte-order mark if mark is set.
func utf16Of(text string, big, mark bool) string {
	if mark {
		text = "\ufeff" + text
	}
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		lo, hi := byte(u), byte(u>>8)
		if big {
			lo, hi = hi, lo
		}
		b = append(b, lo, hi)
	}
	return string(b)
}

// swap replaces a part of the plain file.
func swap(old, now string) string { return strings.Replace(plainConf, old, now, 1) }

// sameFiles are equivalent to plainConf.
var sameFiles = map[string]string{
	"line ends of Windows":          strings.ReplaceAll(plainConf, "\n", "\r\n"),
	"line ends of old Macs":         strings.ReplaceAll(plainConf, "\n", "\r"),
	"line ends of both kinds":       strings.Replace(plainConf, "\n", "\r\n", 4),
	"no last line end":              strings.TrimSpace(plainConf),
	"byte-order mark":               "\ufeff" + plainConf,
	"byte-order mark, then setting": "\ufeff" + strings.SplitAfterN(plainConf, "\n", 2)[1],
	"UTF-16, little end first":      utf16Of(plainConf, false, true),
	"UTF-16, big end first":         utf16Of(plainConf, true, true),
	"UTF-16 without a mark":         utf16Of(plainConf, false, false),
	"UTF-16 with CRLF":              utf16Of(strings.ReplaceAll(plainConf, "\n", "\r\n"), false, true),
	"Latin-1 in a comment":          swap("größer als früher", "gr\xf6\xdfer als fr\xfcher"),
	"tabs":                          strings.Replace(strings.ReplaceAll(plainConf, " ", "\t"), "correct\t", "correct ", 1),
	"tabs and blanks in front":      strings.ReplaceAll(plainConf, "\n", "\n \t"),
	"blanks at the ends":            strings.ReplaceAll(plainConf, "\n", "  \t\n"),
	"aligned with blanks":           swap("port ", "port             "),
	"blanks of a web page":          strings.NewReplacer("port ", "port\u00a0", "zone ", "zone\u2003").Replace(plainConf),
	"blank lines":                   strings.ReplaceAll(plainConf, "\n", "\n\n"),
	"capitals":                      strings.NewReplacer("port", "PORT", "512mb", "512MB", "yes", "YES", "allkeys", "AllKeys").Replace(plainConf),
	"all in double quotes":          strings.NewReplacer("7100", `"7100"`, "/data/node-1", `"/data/node-1"`, "127.0.0.1 ::1", `"127.0.0.1 ::1"`).Replace(plainConf),
	"single quotes":                 swap(`"correct horse"`, `'correct horse'`),
	"no quotes":                     swap(`"correct horse"`, `correct horse`),
	"escapes":                       swap(`"correct horse"`, `"correct\x20horse"`),
	"a repeated line":               plainConf + "port 7100\n",
	"a later line that counts":      "port 7999\nbind 10.0.0.4\n" + plainConf,
	"commas between addresses":      swap("127.0.0.1 ::1", "127.0.0.1,::1"),
	"plain numbers":                 strings.NewReplacer("512mb", "536870912", "1mb 512kb", "1048576 524288").Replace(plainConf),
	"times with units":              swap("timeout 300", "timeout 5m"),
	"limits in two lines":           plainConf + "client-output-buffer-limit pubsub 32mb 8mb 60\n",
	"commented settings":            plainConf + "# port 1\n#port 2\n\t# dir /tmp\n",
	"old names and idle settings":   plainConf + "hash-max-ziplist-entries 512\nslave-read-only yes\n",
}

// wrongFiles are invalid or ambiguous. The message must name the cause and the line.
var wrongFiles = map[string]struct{ text, want string }{
	"comment behind a number":   {swap("port 7100", "port 7100 # clients"), "line 2: port: argument couldn't be parsed into an integer: use a whole number, such as 7000 (# begins a comment only at the start of a line"},
	"comment behind a folder":   {swap("node-1", "node-1 # data"), `line 4: dir: # begins a comment only at the start of a line, so this is part of the value: move it to a line of its own, or write dir "/data/node-1 # data"`},
	"comment behind a password": {swap(`"correct horse"`, "horse # old"), `write requirepass "..."`},
	"equals signs":              {swap("dir /", "dir = /"), "line 4: dir: the = is part of the value: separate the name and the value with only a space"},
	"equals signs, no blanks":   {swap("port 7100", "port=7100"), "line 2: use a space instead of = between port and its value"},
	"typographic quotes":        {swap(`"correct horse"`, "“correct horse”"), "line 8: requirepass: typographic quotes are part of the value"},
	"a quote that does not end": {swap(`horse"`, "horse"), "line 8: unbalanced quotes"},
	"comments of other files":   {"; a node\n" + plainConf, "line 1: unknown setting (a comment begins with #)"},
	"Latin-1 in a value":        {swap("correct", "h\xf6rt"), "line 8: requirepass: the value is not in UTF-8"},
	"a special blank":           {swap("512mb", "512\u00a0mb"), "line 6: maxmemory: argument must be a memory value: use a whole number and a unit, such as 256mb, 1536mb or 2gb (the value contains a non-ASCII space"},
	"misspelt names": {
		strings.NewReplacer("port", "prot", "maxmemory-policy", "maxmemory_polcy", "timeout", "timeuot").Replace(plainConf),
		"line 2: unknown setting 'prot', did you mean port?; line 7: unknown setting 'maxmemory_polcy', did you mean maxmemory-policy?; line 10: unknown setting 'timeuot', did you mean timeout?",
	},
	"a packed file": {"\x1f\x8b\x08\x00\x00\x00" + plainConf, "not a text file: save it as UTF-8"},
}

// Every variant of a file yields the same settings, or a message that explains the problem.
func TestFilesAsSaved(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	dir := t.TempDir()
	read := func(text string) (Config, error) {
		path := filepath.Join(dir, "node.conf")
		write(t, path, text)
		c, _, err := Parse([]string{"--config", path}, "", "", &bytes.Buffer{})
		return c, err
	}
	plain, err := read(plainConf)
	if err != nil || len(plain.Notes) > 0 || plain.RequirePass != "correct horse" || plain.Dir != "/data/node-1" || plain.MaxMemory != 512<<20 {
		t.Fatalf("%+v, %v", plain, err)
	}
	for name, text := range sameFiles {
		got, err := read(text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for _, n := range got.Notes {
			if strings.Contains(n.Text, ": line ") && !strings.Contains(n.Text, "bind replaces") {
				t.Errorf("%s: %s", name, n.Text)
			}
		}
		got.Notes = nil
		if diff := cmp.Diff(plain, got); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
	for name, file := range wrongFiles {
		got, err := read(file.text)
		told := ""
		if err != nil {
			told = err.Error()
		}
		for _, n := range got.Notes {
			told += n.Text + "\n"
		}
		if !strings.Contains(told, file.want) || strings.Contains(told, "horse") {
			t.Errorf("%s:\n got  %s\n want %s", name, told, file.want)
		}
	}
}

// Included lines take effect at the position of the include directive.
func TestIncludes(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "conf.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	main := filepath.Join(dir, "main.conf")
	write(t, filepath.Join(dir, "common.conf"), "maxclients 5\ntimeout 5\n")
	write(t, filepath.Join(dir, "conf.d", "1.conf"), "hz 20\ntimeout 6\n")
	write(t, filepath.Join(dir, "conf.d", "2.conf"), "timeout 7\n")
	write(t, main, "maxclients 4\ninclude common.conf\ninclude "+dir+"/conf.d/*.conf\ninclude "+dir+"/none/*.conf\nport 7005\n")
	c := parse(t, "--config", main)
	if c.MaxClients != 5 || c.Timeout.Std().Seconds() != 7 || c.Hz != 20 || c.Port != 7005 {
		t.Errorf("%d clients, time-out %s, hz %d, port %d", c.MaxClients, c.Timeout, c.Hz, c.Port)
	}
	for text, want := range map[string]string{
		"\ninclude none.conf":                        main + ": line 2: include: open none.conf: no such file or directory",
		"include main.conf":                          "too many files are included, or a file includes itself",
		"prot 1\ninclude bad.conf":                   main + ": line 1: unknown setting 'prot', did you mean port?; " + filepath.Join(dir, "bad.conf") + ": line 1: port: argument",
		strings.Repeat("include common.conf\n", 200): "too many files are included",
	} {
		write(t, filepath.Join(dir, "bad.conf"), "port x\n")
		write(t, main, text)
		if _, _, err := Parse([]string{"--config", main}, "", "", &bytes.Buffer{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q:\n got  %v\n want %s", text, err, want)
		}
	}
}

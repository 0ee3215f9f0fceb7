package command

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
)

// Any input must produce one printable line, from which the argument can be recovered.
func FuzzMonitorLine(f *testing.F) {
	f.Add([]byte("a\"\\\r\n+OK\x1b[2J\x00\a\b\t\v\xff"), "unix:/tmp/a\nb")
	f.Add([]byte{}, "lua")
	echo := testTable.LookupName("echo")
	f.Fuzz(func(t *testing.T, arg []byte, from string) {
		var lines MonitorLines
		lines.Add(echo, [][]byte{[]byte("echo"), arg}, 0, from)
		line, ended := bytes.CutSuffix(lines.take().Body, []byte("\r\n"))
		if !ended || bytes.ContainsFunc(line, func(r rune) bool { return r < ' ' || r > '~' }) {
			t.Fatalf("%q is no printable line", line)
		}
		_, quoted, _ := strings.Cut(string(line), `] "echo" `)
		if got, err := strconv.Unquote(quoted); len(arg) < MaxMonitorCallBytes/2 && (err != nil || got != string(arg)) {
			t.Fatalf("%q is shown as %s", arg, quoted)
		}
	})
}

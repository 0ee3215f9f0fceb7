package resp

import (
	"strings"
	"testing"
)

// checkAhead compares the keys from Ahead with the requests from Next, and returns their number.
func checkAhead(t *testing.T, r *Reader) int {
	var keys [4][]byte
	n := r.Ahead(keys[:])
	for i, key := range keys[:n] {
		cmd, ok, err := r.Next()
		if !ok || err != nil {
			t.Fatalf("request %d of %d that were seen: %t, %v", i, n, ok, err)
		}
		at := 1
		if len(cmd.Args) > 3 && runsScript(cmd.Args[0]) {
			at = 3
		}
		switch {
		case len(cmd.Args) == 1 && key != nil:
			t.Fatalf("%q has the key %q", cmd.Args, key)
		case len(cmd.Args) > 1 && (key == nil || string(key) != string(cmd.Args[at])):
			t.Fatalf("%q has the key %q", cmd.Args, key)
		}
	}
	return n
}

func TestAhead(t *testing.T) {
	get, ping, set := encode([]string{"GET", "k"}), encode([]string{"PING"}), encode([]string{"SET", "", strings.Repeat("v", 999)})
	for _, c := range []struct {
		fed  string
		want int
	}{
		{"", 0},
		{get, 1},
		{get + ping + set, 3},
		{get + get + get + get + get, 4}, // limited by len(keys)
		{get + set[:len(set)-1], 1},
		{get + "PING\r\n" + get, 1},
		{encode([]string{"SET", "k", strings.Repeat("v", 1000)}), 0},
		{encode(strings.Fields("DEL 1 2 3 4 5 6 7 8 9")), 0},
		{"*0\r\n" + get, 0},
	} {
		var r Reader
		r.Feed([]byte(c.fed))
		if n := checkAhead(t, &r); n != c.want {
			t.Errorf("%.60q: %d requests, want %d", c.fed, n, c.want)
		}
	}
}

func TestKeyOfScripts(t *testing.T) {
	for _, line := range []string{"EVAL s 1 key", "evalsha s 2 key b c", "FCALL_RO f 1 key", "EVAL key 0", "EXPIRE key 1 NX", "EV key 1 2"} {
		if key, _ := KeyOf([]byte(encode(strings.Fields(line)))); string(key) != "key" {
			t.Errorf("%s: %q", line, key)
		}
	}
}

// FuzzAhead checks that Ahead agrees with Next on any input.
func FuzzAhead(f *testing.F) {
	for _, s := range []string{"", "*1\r\n$4\r\nPING\r\n", "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*2\r\n$3\r\nGET\r\n$03\r\nkey\r\n", "*2\r\n$3\r\nGET\r\n$-1\r\n", "PING\r\n"} {
		f.Add([]byte(s), 0)
	}
	f.Fuzz(func(t *testing.T, p []byte, cut int) {
		var r Reader
		cut = min(max(cut, 0), len(p))
		for _, part := range [][]byte{p[:cut], p[cut:]} {
			r.Feed(part)
			for {
				checkAhead(t, &r)
				if _, ok, err := r.Next(); !ok || err != nil {
					break
				}
			}
			r.Keep()
		}
	})
}

package lua

import "testing"

func TestUsesGlobal(t *testing.T) {
	for source, want := range map[string]bool{
		"return function() return server.call('ping') end":         true,
		"local server = server":                                    true,
		"local server = redis return function() return server end": false,
		"return t.server, 'server.call' -- server.call":            false,
		"server.call(": false,
	} {
		if UsesGlobal(source, "server") != want {
			t.Errorf("%s: want %t", source, want)
		}
	}
}

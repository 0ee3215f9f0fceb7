package keys

import (
	"encoding/hex"
	"regexp"
	"strings"

	"github.com/ringcache/ringcache/internal/rpc"
)

var escapeSequence = regexp.MustCompile(`\\(x[0-9a-fA-F]{2})`)

// escape is a reversible [rpc.Escape]: it also escapes each backslash that would read as the start of \xNN.
func escape(text []byte) string {
	return rpc.Escape(string(escapeSequence.ReplaceAll(text, []byte(`\x5c$1`))))
}

// rawIfEscaped returns key if its escaped form has a backslash, and otherwise nil. Programs then need not unescape.
func rawIfEscaped(key []byte) []byte {
	if strings.Contains(escape(key), `\`) {
		return key
	}
	return nil
}

// unescape replaces each \xNN by its byte. Other backslashes are literal.
func unescape(text string) []byte {
	return escapeSequence.ReplaceAllFunc([]byte(text), func(sequence []byte) []byte {
		b, _ := hex.AppendDecode(nil, sequence[2:]) // the pattern admits only hex digits
		return b
	})
}

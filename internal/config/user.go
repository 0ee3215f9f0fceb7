package config

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
)

// CONFIG REWRITE appends a line for the default user to every file. A node has that user, with all permissions and the
// password of requirepass. It accepts a line that says the same, and refuses one that restricts more.

// userLine is the name of such a line.
const userLine = "user"

var (
	errOtherUser = errors.New("user: there are no users but default, whose password is requirepass")
	errUserRules = errors.New("user default: there are no ACL rules, so only a line that gives this user all keys, channels and commands is accepted")
	errUserPass  = errors.New("user default: the line has a password, and requirepass is not set to it: set requirepass, and remove the line")
)

// parseUser reads the arguments of a user line. It returns the SHA-256 hashes of the user's passwords, in hex.
func parseUser(args []word) (hashes []string, err error) {
	if args[0].text != "default" {
		return nil, errOtherUser
	}
	var on, nopass, keys, commands bool
	channels := true // Redis 6.0 has no rules for channels
	for _, w := range args[1:] {
		switch rule := strings.ToLower(w.text); {
		case rule == "on":
			on = true
		case rule == "nopass":
			nopass, hashes = true, nil
		case strings.HasPrefix(rule, "#") && len(rule) == 1+2*sha256.Size:
			nopass, hashes = false, append(hashes, rule[1:])
		case strings.HasPrefix(rule, ">"):
			nopass, hashes = false, append(hashes, passwordHash(w.text[1:]))
		case rule == "~*", rule == "allkeys":
			keys = true
		case rule == "&*", rule == "allchannels", rule == "resetchannels":
			channels = rule != "resetchannels"
		case rule == "+@all", rule == "allcommands":
			commands = true
		case rule == "alldbs", rule == "sanitize-payload", rule == "skip-sanitize-payload": // RESTORE checks every payload
		default:
			return nil, errUserRules
		}
	}
	if !on || !keys || !channels || !commands || !nopass && hashes == nil {
		return nil, errUserRules
	}
	return hashes, nil
}

func passwordHash(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// checkUserPassword returns an error if a file gives the default user passwords, and the node would let in a client
// that knows none of them. In Redis the user line wins over requirepass, so the requirepass of the file may be one that
// has been revoked. A password from elsewhere overrides the file, as any setting does.
func checkUserPassword(hashes []string, inFile, effective string) error {
	if len(hashes) == 0 || effective != "" && (effective != inFile || slices.Contains(hashes, passwordHash(effective))) {
		return nil
	}
	return errUserPass
}

package users

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/durable"
	"github.com/ringcache/ringcache/ring"
)

// The state file holds the users that the node has last confirmed. Its user lines are those of an ACL file:
//
//	ringcache-users 1 SHA256-OF-THE-REST
//	CLUSTER-ID VERSION
//	user NAME RULES...
//
// An empty file means that the users are unknown. Unlike any other content, that can be written to a full disk.
const (
	stateFile   = "cluster-users"
	stateHeader = "ringcache-users 1 %x"

	// maxFileBytes limits the state file and ACL files. It leaves space for comments.
	maxFileBytes = 4 * ring.MaxUserBytes
)

var errDamaged = errors.New("the file is damaged, or from a newer version")

// state is one version of a cluster's users. It is immutable.
type state struct {
	cluster string
	version uint64 // of the catalogue's section; 0 if the cluster has never had users
	rules   ruleSet
}

// ruleSet maps user names to canonical rules.
type ruleSet = map[string]string

func formatLines(rules ruleSet) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(rules)) {
		fmt.Fprintf(&b, "user %s %s\n", name, rules[name])
	}
	return b.String()
}

func (st *state) encode() string {
	body := fmt.Sprintf("%s %d\n%s", st.cluster, st.version, formatLines(st.rules))
	return fmt.Sprintf(stateHeader+"\n%s", sha256.Sum256([]byte(body)), body)
}

func decodeState(text string) (*state, error) {
	st := &state{rules: ruleSet{}}
	_, body, _ := strings.Cut(text, "\n")
	origin, lines, _ := strings.Cut(body, "\n")
	cluster, version, _ := strings.Cut(origin, " ")
	st.cluster = cluster
	st.version, _ = strconv.ParseUint(version, 10, 64)
	for line := range strings.Lines(lines) {
		name, rules, _ := strings.Cut(strings.TrimPrefix(line, "user "), " ")
		st.rules[name] = strings.TrimSuffix(rules, "\n")
	}
	if st.encode() != text { // checks the format, the syntax and the checksum
		return nil, errDamaged
	}
	return st, nil
}

// markUnknown durably empties the state file.
func markUnknown(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return errors.Join(err, os.Truncate(path, 0)) // not durable, but needs no file descriptor
	}
	return errors.Join(f.Sync(), f.Close(), durable.SyncDir(filepath.Dir(path)))
}

func readFile(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(b) > maxFileBytes {
		return "", fmt.Errorf("%s: the file may have at most %d bytes", path, maxFileBytes)
	}
	return string(b), err
}

func replaceFile(path, text string) error { return durable.Replace(path, []byte(text)) }

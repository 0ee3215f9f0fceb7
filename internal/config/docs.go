package config

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"reflect"
	"strings"
)

//go:generate go test -run ^TestDocsAreCurrent$ . -update

const docsHead = `# Settings

<!-- Generated from internal/config by go generate ./internal/config; do not edit. -->

Each setting of a node has one name, which can be given in three places:

| where | example |
|---|---|
| on the command line | ` + "`cached --maxmemory 1gb`" + ` |
| in the environment | ` + "`RINGCACHE_MAXMEMORY=1gb cached`" + ` |
| in a file that ` + "`--config`" + ` names, one setting a line, as in redis.conf | ` + "`maxmemory 1gb`" + ` |

The command line wins over the environment, and the environment over the file. ` + "`CONFIG GET`" + ` shows the settings of the node that is asked.
The column "CONFIG SET" says [where a change at run time applies](#changes-at-run-time).

The file may be a redis.conf. Its name may also come first, as in ` + "`cached /etc/redis/redis.conf --port 7001`" + `. A node refuses it only if it asks for protection that a node can't give, such as ` + "`appendonly yes`" + ` or ` + "`tls-port`" + `, or if a name is misspelt.
It may come from Redis up to 8.8 or Valkey up to 9.1, also after ` + "`CONFIG REWRITE`" + `. A line ` + "`user default`" + ` must give that user all permissions, and no other password than ` + "`requirepass`" + `. ` + "`unixsocketgroup`" + ` must name the group of the process.
A comment stands on a line of its own. If a setting is there twice, the last line counts; ` + "`join`, `save` and `client-output-buffer-limit`" + ` add up, and so does ` + "`--bind`" + ` on
the command line. ` + "`include FILE`" + ` reads another file in its place.

A size is a number of bytes, or has a unit: ` + "`1k`" + ` is 1000 bytes, ` + "`1kb`" + ` is 1024; ` + "`m`, `mb`, `g` and `gb`" + ` follow the same rule. A time has a unit, as in ` + "`500ms`, `5s` or `1m30s`" + `.
`

const docsScopes = "\n## Changes at run time\n\n" +
	"| CONFIG SET | at the client port | at the [shard port](../network.md#ports) |\n|---|---|---|\n" +
	"| all nodes | changes all nodes, and the cluster stores the value | changes that node, until it restarts or the client port sets the value |\n" +
	"| one node | changes that node, until it restarts | the same |\n" +
	"| shared | changes the one value that the cluster has | the same |\n" +
	"| no | is refused | the same |\n" + `
For the settings marked "all nodes":

- Each node uses its own flag, environment or file until the first ` + "`CONFIG SET`" + `. When that returns, every node that is up has the new value.
  It needs a quorum. Without one it fails after 5 seconds, and the change may still take effect when the quorum is back.
- The stored value also applies to nodes that join or restart, and after a restart of the whole cluster. A node whose flag differs logs a warning.
- The flags apply again once all nodes have been restarted with the same new value for the setting: one that no node had at the last ` + "`CONFIG SET`" + `.
- During an upgrade from a version without this feature, ` + "`CONFIG SET`" + ` changes only the node that is asked, and that node logs a warning.
  The settings of the slow log and of latency still reach the other nodes. Nothing is stored. An older node that joins later ignores stored values.

If one value in a ` + "`CONFIG SET`" + ` is invalid, nothing changes. A node never writes its config file, so ` + "`CONFIG REWRITE`" + ` is refused.
`

const (
	docsColumns = "\n| setting | default | values | CONFIG SET | meaning |\n|---|---|---|---|---|\n"
	docsFixed   = "\n## Settings with one value\n\nTools that know Redis ask for these, or set them. A node takes the one value that is true of it, and refuses any other.\n\n" +
		"| setting | value | why |\n|---|---|---|\n"
	docsNoEffect = `
## Settings without an effect

Files and tools that are made for Redis have these. A node takes every value that Redis 7.2 takes, and its older names, and shows the value in ` + "`CONFIG GET`" + `. It does nothing
else with it. The log lists those that are set.

| why | settings |
|---|---|
`
	docsNewer = "\nA file may also have these settings of Redis 7.4 and later, and of Valkey. They have no effect, and `CONFIG GET` does not show them: %s.\n\n" +
		"In a file, a value that only other servers have becomes the nearest one, with a warning if clients can notice: `databases 50` is 16, and `allkeys-lrm` is `allkeys-lru`.\n"
)

// GenerateDocs writes docs/reference/settings.md: every setting by group, in the order of the help.
func GenerateDocs(w io.Writer) error {
	b := bufio.NewWriter(w)
	_, _ = b.WriteString(docsHead) // a bufio.Writer keeps its first error for Flush
	t := reflect.TypeFor[Config]()
	for _, g := range groups {
		fmt.Fprintf(b, "\n## %s\n%s", strings.TrimSuffix(g.Title, ":"), docsColumns)
		for _, s := range settings() {
			if f := t.FieldByIndex(s.field); f.Tag.Get("group") == g.Key {
				writeDocsRow(b, s, &f)
			}
		}
	}
	_, _ = b.WriteString(docsScopes + docsFixed)
	for _, s := range settings() {
		if s.only != nil {
			fmt.Fprintf(b, "| `%s` | %s | %s |\n", s.name, code(*s.only), sentence(s.onlyWhy))
		}
	}
	_, _ = b.WriteString(docsNoEffect)
	var row []string
	for i, s := range settings() {
		if s.noEffectReason == "" {
			continue
		}
		name := code(s.name)
		if s.instead != "" {
			name += " (see " + code(s.instead) + ")"
		}
		row = append(row, name)
		// i+1 is in range, because the last settings have an effect
		if settings()[i+1].noEffectReason != s.noEffectReason {
			fmt.Fprintf(b, "| %s | %s |\n", s.noEffectReason, strings.Join(row, ", "))
			row = nil
		}
	}
	fmt.Fprintf(b, docsNewer, code(newerIgnored...))
	return b.Flush()
}

func writeDocsRow(b *bufio.Writer, s *setting, f *reflect.StructField) {
	deflt := s.defaultValue
	if s.seconds && deflt != "0" {
		deflt += "s"
	}
	changes := "one node"
	switch {
	case s.immutable || s.atStart:
		changes = "no"
	case s.clusterWide:
		changes = "all nodes"
	case s.shared || s.name == ReplicasSetting:
		changes = "shared"
	}
	meaning := sentence(f.Tag.Get("help"))
	if s.alias != "" {
		meaning += " Also called " + code(s.alias) + "."
	}
	cell := func(text string) string { return strings.ReplaceAll(text, "|", `\|`) }
	fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s |\n", s.name, code(deflt), cell(s.values(f)), changes, cell(meaning))
}

// values describes the values that the setting accepts.
func (s *setting) values(f *reflect.StructField) string {
	lo, hi, ranged := strings.Cut(f.Tag.Get("range"), " ")
	switch {
	case s.enum != nil:
		return code(s.enum...)
	case f.Type == reflect.TypeFor[YesNo]():
		return code("yes", "no")
	case ranged && s.seconds:
		return lo + " to " + hi + " seconds"
	case ranged && s.max == math.MaxInt64:
		return lo + " or more"
	case ranged:
		return lo + " to " + hi
	case f.Type == reflect.TypeFor[Size]():
		return "a size"
	}
	return code(f.Tag.Get("placeholder"))
}

// code formats words as a list of Markdown code spans.
func code(words ...string) string {
	if len(words) == 1 && words[0] == "" {
		return ""
	}
	return "`" + strings.Join(words, "`, `") + "`"
}

// sentence capitalizes text and ends it with a period.
func sentence(text string) string {
	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}

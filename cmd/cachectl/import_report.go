package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/follow"
	"github.com/ringcache/ringcache/internal/transfer/verify"
)

// importReport is the output of import with -o json, also after a failure.
type importReport struct {
	OK        bool              `json:"ok"`
	Error     string            `json:"error,omitempty"`
	FailedKey *transfer.Problem `json:"failed_key,omitempty"`
	Warnings  []string          `json:"warnings,omitempty"`

	Source  string  `json:"source,omitempty"`
	Method  string  `json:"method,omitempty"`
	DryRun  bool    `json:"dry_run"`
	Flushed bool    `json:"flushed"` // --replace has deleted the target's data
	Seconds float64 `json:"seconds"`
	*transfer.Counts

	KeysDeleted int64 `json:"keys_deleted"` // by --replace; in a dry run, those that it would delete

	Nodes  []transfer.NodeMemory `json:"nodes,omitempty"`
	Follow *follow.Status        `json:"follow,omitempty"`
	Verify *verify.Report        `json:"verify,omitempty"`
}

// soFar describes what a failed import has done to the target.
func (r *importReport) soFar() string {
	text := "nothing was imported"
	if r.Keys+r.Functions+r.InDoubt > 0 || r.Follow != nil {
		text = "imported so far: " + contentsText(r.Counts)
	}
	if r.Follow != nil {
		text += ", then " + counted(int(r.Follow.Commands), "command")
	}
	if r.InDoubt > 0 {
		text += fmt.Sprintf(", and up to %d unacknowledged keys", r.InDoubt)
	}
	if r.Flushed {
		text += "; the target's earlier data was deleted: " + counted(int(r.KeysDeleted), "key")
	}
	return text
}

func contentsText(c *transfer.Counts) string {
	text := fmt.Sprintf("%s (%s)", counted(int(c.Keys), "key"), bytesText(c.Bytes))
	switch {
	case c.Functions == 1:
		text += " and 1 function library"
	case c.Functions > 1:
		text += fmt.Sprintf(" and %d function libraries", c.Functions)
	}
	return text
}

// show prints a line of the result, unless the output is JSON.
func (j *importJob) show(format string, args ...any) {
	if !j.json {
		fmt.Fprintln(j.stdout, plain(fmt.Sprintf(format, args...)))
	}
}

// say prints a line of progress, unless the output is JSON.
func (j *importJob) say(format string, args ...any) {
	if !j.json {
		fmt.Fprintln(j.stderr, plain(fmt.Sprintf(format, args...)))
	}
}

// warn prints a warning, and adds it to the report.
func (j *importJob) warn(format string, args ...any) {
	text := withoutPrefixes(fmt.Sprintf(format, args...))
	j.report.Warnings = append(j.report.Warnings, text)
	fmt.Fprintln(j.stderr, "cachectl:", plain(text))
}

func (j *importJob) showImported(took time.Duration) {
	j.show("Imported %s in %.1f s, %.0f keys/s.", contentsText(j.report.Counts), took.Seconds(), float64(j.report.Keys)/took.Seconds())
	j.showSkipped("Skipped")
	j.showDeleted("Deleted")
}

func (j *importJob) showDeleted(verb string) {
	switch keys := counted(int(j.report.KeysDeleted), "key"); {
	case j.target == nil:
	case j.flags.Merge:
		j.show("%s %s; --merge overwrites those of the same name, and a full cache evicts others.", verb, keys)
	case !j.flags.Replace:
		j.show("%s %s.", verb, keys)
	case len(j.filter.Databases) > 0:
		j.show("%s %s: all that the target had in the selected databases.", verb, keys)
	default:
		j.show("%s %s: all that the target had, and its functions.", verb, keys)
	}
}

func (j *importJob) showSkipped(verb string) {
	var parts []string
	add := func(n int64, noun string) {
		if n > 0 {
			parts = append(parts, counted(int(n), noun))
		}
	}
	s := j.report.Skipped
	add(s.Expired, "expired key")
	add(s.Filtered, "filtered key")
	add(s.Empty, "empty collection")
	add(s.Orphaned, "orphaned key")
	add(s.Scripts, "cached script")
	add(s.Unsupported, "unsupported key")
	if len(parts) > 0 {
		j.show("%s %s.", verb, strings.Join(parts, ", "))
	}
	for _, p := range j.report.Problems {
		j.show("  %s", p)
	}
	if more := s.Unsupported - int64(len(j.report.Problems)); more > 0 {
		j.show("  and %d more", more)
	}
	if len(j.report.Modules) > 0 {
		j.show("%s the metadata of modules: %s.", verb, strings.Join(j.report.Modules, ", "))
	}
}

func (j *importJob) showDryRun() {
	if j.json {
		return
	}
	c := j.report.Counts
	j.show("Would import %s; %s with a TTL.", contentsText(c), counted(int(c.WithTTL), "key"))
	j.showSkipped("Would skip")
	j.showDeleted("Would delete")
	if c.Keys == 0 {
		return
	}
	var databases, types, nodes [][]any
	for _, db := range slices.Sorted(maps.Keys(c.Databases)) {
		databases = append(databases, []any{db, c.Databases[db]})
	}
	j.show("")
	j.table([]any{"db", "keys"}, databases)
	for _, name := range slices.Sorted(maps.Keys(c.Types)) {
		t := c.Types[name]
		types = append(types, []any{name, t.Keys, bytesText(t.Bytes), bytesText(t.Memory)})
	}
	j.show("")
	j.table([]any{"type", "keys", "serialized", "memory"}, types)
	j.show("")
	if len(j.report.Nodes) == 0 {
		j.show("Memory needed: about %s, and as much again for each replica.", bytesText(c.Memory))
		return
	}
	var total int64
	for _, n := range j.report.Nodes {
		fits := painted{"yes", green}
		if !n.Fits() {
			fits = painted{"no", red}
		}
		limit := ""
		if n.Limit() > 0 {
			limit = bytesText(n.Limit())
		}
		nodes = append(nodes, []any{n.Addr, bytesText(n.Used), bytesText(n.Needed), limit, fits})
		total += n.Needed
	}
	j.show("Memory needed: about %s, or %s with replicas.", bytesText(c.Memory), bytesText(total))
	j.table([]any{"node", "used", "needed", "limit", "fits"}, nodes)
}

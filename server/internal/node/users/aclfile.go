package users

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// source says where a node's user lines are.
type source uint8

const (
	fromNowhere source = iota
	fromConfig
	fromACLFile
)

// files is what a node's settings say about users: aclfile or the user lines, and requirepass. It is immutable.
type files struct {
	rules    ruleSet
	source   source
	password string // requirepass at startup as a hash rule, or ""
	// digest identifies the users as written. Canonical rules would differ between versions and settings, and an
	// upgrade would then look like a changed file.
	digest string

	commands *acl.Commands // gives the rules their meaning
}

func (f *files) text(name string) string {
	if name == passwordLine {
		return f.password
	}
	return f.rules[name]
}

// omitsUsers reports whether the node lacks the file that the lines of read came from, as opposed to having it empty.
func (f *files) omitsUsers(read record) bool {
	hasFile := f.source == fromACLFile || f.source == fromConfig && read.inConfig
	return len(f.rules) == 0 && !hasFile
}

// withDefault returns a copy of rules. If they lack the default user, it has that of f.
func (f *files) withDefault(rules ruleSet) ruleSet {
	all := ruleSet{}
	if text, ok := f.rules[acl.DefaultName]; ok {
		all[acl.DefaultName] = text
	}
	maps.Copy(all, rules)
	return all
}

func passwordRule(password string) string {
	if password == "" {
		return ""
	}
	return fmt.Sprintf("#%x", sha256.Sum256([]byte(password)))
}

//nolint:staticcheck // clients know this text from Redis
var errNoACLFile = errors.New("ERR This Redis instance is not configured to use an ACL file. " +
	"The cluster stores its users without one; set aclfile to import or export them.")

// parseACLFile parses the text of an ACL file. Errors never quote it.
func parseACLFile(p acl.Parser, text string) (*files, error) {
	rules, written, number, size := ruleSet{}, ruleSet{}, 0, 0
	for line := range strings.Lines(strings.TrimPrefix(text, "\uFEFF")) {
		number++
		words := acl.Fields(line)
		switch {
		case len(words) == 0 || words[0][0] == '#':
			continue
		case len(words) < 2 || words[0] != "user":
			return nil, fmt.Errorf("line %d should start with user keyword followed by the username%s", number, spaceHint(line))
		case rules[words[1]] != "":
			return nil, fmt.Errorf("line %d: Duplicate user found: merge its lines", number)
		}
		name := words[1]
		user, err := p.Apply(p.NewUser(name), words[2:])
		if err != nil {
			return nil, fmt.Errorf("line %d: %s%s", number, acl.LogText(err), spaceHint(line))
		}
		rules[name], written[name] = user.Text(), strings.Join(words[2:], " ")
		if size += len(name) + len(rules[name]); len(rules) >= ring.MaxUsers || size > ring.MaxUserBytes {
			return nil, fmt.Errorf("line %d: a file may have at most %d users, with %d bytes of rules", number, ring.MaxUsers-1, ring.MaxUserBytes)
		}
	}
	return &files{rules: rules, digest: digestOf(written)}, nil
}

// spaceHint names an invisible character that may be why a line is invalid, or returns "".
func spaceHint(line string) string {
	switch {
	case strings.Contains(strings.TrimSpace(line), "\r"):
		return " (a CR alone does not end a line: save the file with LF line ends)"
	case strings.ContainsFunc(line, func(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) }):
		return " (the line contains a non-ASCII space: type a plain space)"
	}
	return ""
}

func digestOf(rules ruleSet) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(formatLines(rules))))
}

// readFiles reads the node's files.
func (s *Service) readFiles() (f *files, err error) {
	where, text := "among the user lines of the config file and flags", s.opt.Settings.Load().UserLines
	if s.opt.ACLPath != "" {
		where = "aclfile " + s.opt.ACLPath
		if text, err = readFile(s.opt.ACLPath); err != nil {
			return nil, fmt.Errorf("aclfile: %w", err)
		}
	}
	if f, err = parseACLFile(s.parser(), text); err != nil {
		return nil, fmt.Errorf("%s: %w", where, err)
	}
	return s.withSettings(f), nil
}

// withSettings completes a new f. Redis saves an open default user unasked, so that line yields to requirepass.
func (s *Service) withSettings(f *files) *files {
	f.commands = s.opt.Table.ACL()
	if s.opt.ACLPath != "" {
		f.source = fromACLFile
	} else if cfg := s.opt.Settings.Load(); cfg.File != "" || cfg.ReadStdin || len(f.rules) > 0 {
		f.source = fromConfig
	}
	if f.password = passwordRule(s.opt.Password); f.password != "" && wideOpen(f.rules[acl.DefaultName]) {
		delete(f.rules, acl.DefaultName)
	}
	return f
}

// Load implements ACL LOAD. It replaces all users, except a default user that the file has never defined.
func (s *Service) Load(ctx context.Context) error {
	if s.opt.ACLPath == "" {
		return errNoACLFile
	}
	s.fileOps.Lock()
	defer s.fileOps.Unlock()
	f, err := s.readFiles()
	if err != nil {
		return fmt.Errorf("ERR %w. The users are unchanged", err)
	}
	l, current := s.local.Load(), *f
	current.password = passwordRule(s.opt.Settings.Load().RequirePass)
	var old ruleSet
	var loaded *section
	if err := s.update(ctx, func(sec *section) error {
		old, loaded = sec.rules, sec
		sec.rules = l.files.withDefault(sec.rules)
		was := cmp.Or(sec.applied.lines[acl.DefaultName].text, l.files.rules[acl.DefaultName])
		settings := &current
		if current.password == f.password { // CONFIG SET has not changed it
			settings = sec.withoutStalePassword(current)
		}
		applyLine(sec.rules, settings, acl.DefaultName, was, merge)
		maps.DeleteFunc(sec.rules, func(name, _ string) bool { return name != acl.DefaultName })
		maps.Copy(sec.rules, f.rules)
		sec.remember(f, l.author)
		sec.reviseAll(l.author)
		return nil
	}); err != nil {
		return err
	}
	s.logChanges(old, loaded.rules)
	s.setFiles(f, loaded)
	return nil
}

// Save implements ACL SAVE. The cluster learns of the file before it exists, so that no restart takes it for an edit.
func (s *Service) Save(ctx context.Context) error {
	path := s.opt.ACLPath
	if path == "" {
		return errNoACLFile
	}
	s.fileOps.Lock()
	defer s.fileOps.Unlock()
	var f *files
	var text string
	var before record
	var saved *section
	if err := s.update(ctx, func(sec *section) error {
		rules := s.local.Load().files.withDefault(sec.rules)
		text, before, saved = formatLines(rules), sec.applied.clone(), sec
		f = s.withSettings(&files{rules: rules, digest: digestOf(rules)})
		sec.remember(f, "") // no node has read these lines yet
		return nil
	}); err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := s.writeFile(path, text); err != nil {
		_ = s.update(ctx, func(sec *section) error { // without this rollback, later edits are in doubt
			if sec.applied.exists() && sec.applied.equal(saved.applied) {
				sec.applied = before.clone()
			}
			return nil
		})
		return fmt.Errorf("ERR There was an error trying to save the ACLs: %w", err)
	}
	s.setFiles(f, saved)
	return nil
}

// setFiles makes f the node's files, after sec has recorded them as applied. The caller must hold fileOps.
func (s *Service) setFiles(f *files, sec *section) {
	l := *s.local.Load()
	l.files, s.idle = f, false
	if l = l.align(sec, s.opt.ClusterID()); sec.applied.exists() {
		l = l.settle(sec, f)
	}
	_ = s.setLocal(l) // Reconcile tries again, and reports the error
}

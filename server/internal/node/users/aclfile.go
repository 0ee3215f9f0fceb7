package users

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// aclFile is the content of aclfile, or the user lines of the config file. It is immutable.
type aclFile struct {
	rules ruleSet
	// digest identifies the users as written. Canonical rules would differ between versions and settings, and an
	// upgrade would then look like a changed file.
	digest string
}

//nolint:staticcheck // clients know this text from Redis
var errNoACLFile = errors.New("ERR This Redis instance is not configured to use an ACL file. " +
	"The cluster stores its users without one; set aclfile to import or export them.")

// parseACLFile parses the text of an ACL file. Errors never quote it.
func parseACLFile(p acl.Parser, text string) (*aclFile, error) {
	rules, written, number, size := ruleSet{}, ruleSet{}, 0, 0
	for line := range strings.Lines(strings.TrimPrefix(text, "\uFEFF")) {
		number++
		words := acl.Fields(line)
		switch {
		case len(words) == 0 || words[0][0] == '#':
			continue
		case len(words) < 2 || words[0] != "user":
			return nil, fmt.Errorf("line %d should start with user keyword followed by the username", number)
		case rules[words[1]] != "":
			return nil, fmt.Errorf("line %d: Duplicate user found: merge its lines", number)
		}
		name := words[1]
		user, err := p.Apply(p.NewUser(name), words[2:])
		if err != nil {
			return nil, fmt.Errorf("line %d: %s", number, acl.LogText(err))
		}
		rules[name], written[name] = user.Text(), strings.Join(words[2:], " ")
		if size += len(name) + len(rules[name]); len(rules) >= ring.MaxUsers || size > ring.MaxUserBytes {
			return nil, fmt.Errorf("line %d: a file may have at most %d users, with %d bytes of rules", number, ring.MaxUsers-1, ring.MaxUserBytes)
		}
	}
	return &aclFile{rules, digestOf(written)}, nil
}

func digestOf(rules ruleSet) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(formatLines(rules))))
}

func (s *Service) readACLFile() (file *aclFile, err error) {
	source, text := "among the user lines of the config file", s.opt.Settings.Load().UserLines
	if s.opt.ACLPath != "" {
		source = "aclfile " + s.opt.ACLPath
		if text, err = readFile(s.opt.ACLPath); err != nil {
			return nil, fmt.Errorf("aclfile: %w", err)
		}
	}
	if file, err = parseACLFile(s.parser(), text); err != nil {
		return nil, fmt.Errorf("%s: %w", source, err)
	}
	return file, nil
}

// Load implements ACL LOAD.
func (s *Service) Load(ctx context.Context) error {
	if s.opt.ACLPath == "" {
		return errNoACLFile
	}
	s.fileOps.Lock()
	defer s.fileOps.Unlock()
	file, err := s.readACLFile()
	if err != nil {
		return fmt.Errorf("ERR %w. The users are unchanged", err)
	}
	if err := s.update(ctx, func(sec *section) error {
		sec.rules = s.withFileDefault(sec.rules) // the new file may lack the default user that this node goes by
		sec.load(file)
		return nil
	}); err != nil {
		return err
	}
	s.file.Store(file)
	s.install()
	return nil
}

// Save implements ACL SAVE. The cluster learns of the file before it exists, so that no restart takes it for a new one.
func (s *Service) Save(ctx context.Context) error {
	path := s.opt.ACLPath
	if path == "" {
		return errNoACLFile
	}
	s.fileOps.Lock()
	defer s.fileOps.Unlock()
	var file *aclFile
	if err := s.update(ctx, func(sec *section) error {
		rules := s.withFileDefault(sec.rules)
		file = &aclFile{rules, digestOf(rules)}
		sec.remember(file)
		return nil
	}); err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := replaceFile(path, formatLines(file.rules)); err != nil {
		return fmt.Errorf("ERR There was an error trying to save the ACLs: %w", err)
	}
	s.file.Store(file)
	return nil
}

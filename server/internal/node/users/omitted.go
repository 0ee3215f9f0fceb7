package users

import (
	"errors"
	"io/fs"
	"os"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// passwordMarker is an empty file that exists while the node has the requirepass that it started with, or another.
const passwordMarker = "password-required"

var errWouldOpen = errors.New("this node required a password when it last ran, and would now accept clients without one: " +
	`set requirepass or aclfile again, or confirm with --requirepass ""`)

// checkOmitted refuses a start at which an omitted setting would open the node.
func (s *Service) checkOmitted() error {
	l := s.local.Load()
	if s.opt.Password != "" || s.opt.Settings.Load().NoPassword {
		return nil
	}
	_, err := os.Stat(s.dataPath(passwordMarker))
	hadPassword := !errors.Is(err, fs.ErrNotExist)
	was, now := l.read.lines[acl.DefaultName].text, l.files.rules[acl.DefaultName]
	switch {
	case now != "":
		if hadPassword && wideOpen(now) {
			return errWouldOpen
		}
	case s.saved != nil && s.saved.rules[acl.DefaultName] != "":
	case hadPassword, was != "" && !needsNoPassword(was):
		return errWouldOpen
	}
	return nil
}

// markPassword notes whether the next start needs requirepass.
func (s *Service) markPassword(required bool) {
	path := s.dataPath(passwordMarker)
	_, err := os.Stat(path)
	switch exists := err == nil; {
	case exists == required:
		return
	case required:
		err = s.writeFile(path, "")
	default:
		err = os.Remove(path)
	}
	if err != nil {
		s.opt.Log.Error("cannot record whether this node requires a password", "err", err)
	}
}

package config

import (
	"errors"
	"fmt"
	"io/fs"
)

// Password files.
//
// A password changes without a rejected client if it passes through the extra file; see docs/howto/rotation.md.
//
// Rejected: a second line, as in the cluster secret's file. Clients and Prometheus often read the same file or Secret.

// PasswordFiles is the content of --requirepass-file and --requirepass-extra-file.
type PasswordFiles struct {
	Main  string // "" without that setting
	Extra string // "" also if the file is missing or empty
}

// ExtraPassword returns the password that the default user accepts besides RequirePass, or "".
func (c *Config) ExtraPassword() string {
	if c.RequirePass == "" || c.RequirePass == c.PasswordFiles.Extra {
		return ""
	}
	return c.PasswordFiles.Extra
}

// ExtraSentinelPassword is ExtraPassword for the sentinel ports, which follow the files if they share the main one.
func (c *Config) ExtraSentinelPassword() string {
	if !c.sentinelSharesFile() {
		return ""
	}
	return c.PasswordFiles.Extra
}

func (c *Config) sentinelSharesFile() bool {
	return c.SentinelPassFile != "" && c.SentinelPassFile == c.RequirePassFile
}

func (c *Config) loadPassword(path string) (err error) {
	c.RequirePass, err = ReadSecret(path)
	c.PasswordFiles.Main = c.RequirePass
	c.noteInvisible("requirepass-file", c.RequirePass)
	return err
}

func (c *Config) loadExtraPassword() (err error) {
	c.PasswordFiles.Extra, err = c.readExtraPassword()
	c.noteInvisible("requirepass-extra-file", c.PasswordFiles.Extra)
	return err
}

func (c *Config) readExtraPassword() (string, error) {
	path := c.RequirePassExtraFile
	if path == "" {
		return "", nil
	}
	if !isRereadable(path) {
		return "", fmt.Errorf("--requirepass-extra-file: %s is not a regular file", path)
	}
	password, err := ReadSecret(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errEmptySecret) {
		return "", fmt.Errorf("--requirepass-extra-file: %w", err)
	}
	return password, nil
}

// HasPasswordFiles reports whether [Config.RereadPasswords] has anything to read.
func (c *Config) HasPasswordFiles() bool {
	return c.RequirePassExtraFile != "" || isRereadable(c.RequirePassFile)
}

// RereadPasswords returns what the files contain now. A main file that cannot be read counts as unchanged, so that it
// does not keep the extra password valid. An extra file that cannot be read counts as empty.
func (c *Config) RereadPasswords() (PasswordFiles, error) {
	files := c.PasswordFiles
	var mainErr, extraErr error
	if isRereadable(c.RequirePassFile) {
		if password, err := ReadSecret(c.RequirePassFile); err == nil {
			files.Main = password
		} else {
			mainErr = fmt.Errorf("--requirepass-file: %w", err)
		}
	}
	files.Extra, extraErr = c.readExtraPassword()
	return files, errors.Join(mainErr, extraErr)
}

// errNoOverlap keeps the procedure of releases up to 0.4.0 working: edit the file, and restart the nodes later.
var errNoOverlap = errors.New("--requirepass-file has a new password, which would lock out all clients at once: " +
	"restart the node, or put the old password into --requirepass-extra-file")

// SetPasswords publishes the content of the password files. An unchanged main file leaves the password of CONFIG SET in
// place. A changed one applies only if the node accepts it already, or goes on accepting the old one.
func (st *Store) SetPasswords(files PasswordFiles) (changed bool, err error) {
	st.mu.Lock()
	defer st.mu.Unlock()
	old := st.cur.Load()
	now := *old
	now.Notes, now.PasswordFiles.Extra = nil, files.Extra
	overlaps := func(password string) bool {
		return files.Main == password || password != "" && (files.Main == old.PasswordFiles.Extra || files.Extra == password)
	}
	switch {
	case files.Main == old.PasswordFiles.Main:
	case overlaps(old.RequirePass):
		now.PasswordFiles.Main, now.RequirePass = files.Main, files.Main
		if now.sentinelSharesFile() && overlaps(old.SentinelPass) { // CONFIG SET requirepass has left it unchanged
			now.SentinelPass = files.Main
		}
	default:
		err = errNoOverlap
	}
	if changed = now.PasswordFiles != old.PasswordFiles; changed {
		st.publish(old, &now)
	}
	return changed, err
}

package config

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

const (
	// MaxClusterSecrets limits the lines of --cluster-secret-file. A dial may make one attempt for each.
	MaxClusterSecrets = 4
	// NoSecretLine stands for "no cluster secret" in a file of several lines. As the only line it is a secret like any
	// other, as it was before version 0.3.0.
	NoSecretLine = "none"
)

// ClusterSecrets returns the accepted cluster secrets, beginning with the one that the node proves. There is at least
// one, and "" stands for having none. The ClusterSecret field is empty whenever peers may connect without a secret.
func (c *Config) ClusterSecrets() []string {
	if len(c.FileSecrets) > 0 {
		return c.FileSecrets
	}
	return []string{c.ClusterSecret}
}

// parseClusterSecrets splits the text of a secret file, without its last line end. Errors do not quote it.
func parseClusterSecrets(text string) ([]string, error) {
	lines := strings.Split(text, "\n")
	if len(lines) > MaxClusterSecrets {
		return nil, fmt.Errorf("more than %d lines: write one secret per line, and remove the old ones", MaxClusterSecrets)
	}
	for i, line := range lines {
		line = CutLineEnd(line)
		bare, several := strings.TrimSpace(strings.TrimPrefix(line, byteOrderMark)), len(lines) > 1
		switch {
		case line == "" || several && bare == "":
			return nil, fmt.Errorf("line %d is empty: remove it", i+1)
		case len(line) > maxTextBytes:
			return nil, fmt.Errorf("a secret may have at most %d bytes", maxTextBytes)
		case strings.ContainsAny(line, notInText):
			return nil, errors.New("a secret must be one line of text")
		case several && line == NoSecretLine:
			line = ""
		case several && strings.EqualFold(bare, NoSecretLine):
			return nil, fmt.Errorf("line %d: write %s in lower case, with nothing around it", i+1, NoSecretLine)
		}
		if slices.Contains(lines[:i], line) {
			return nil, fmt.Errorf("line %d repeats an earlier line: remove it", i+1)
		}
		lines[i] = line
	}
	return lines, nil
}

func readClusterSecrets(path string) ([]string, error) {
	text, err := readSecretFile(path, MaxClusterSecrets*(maxTextBytes+len("\r\n")))
	if err != nil {
		return nil, err
	}
	secrets, err := parseClusterSecrets(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return secrets, nil
}

// setClusterSecrets stores the content of the secret file.
func (c *Config) setClusterSecrets(secrets []string) error {
	optional := slices.Contains(secrets, "")
	if optional && c.ProtectedMode == Yes && slices.ContainsFunc(c.Bind, func(host string) bool { return !isLoopback(host) }) {
		return fmt.Errorf("the line %s lets other machines connect without a secret: remove it, or set protected-mode no", NoSecretLine)
	}
	if c.FileSecrets, c.ClusterSecret = secrets, secrets[0]; optional {
		c.ClusterSecret = ""
	}
	for _, secret := range secrets {
		c.noteInvisible("cluster-secret-file", secret)
		if secret == NoSecretLine {
			c.Notes = append(c.Notes, Note{slog.LevelWarn, "cluster-secret-file: a single line is always a secret, and this one is easy to guess"})
		}
	}
	return nil
}

// changeClusterSecrets is setClusterSecrets for a running node.
func (c *Config) changeClusterSecrets(secrets []string) error {
	if secrets[0] == NoSecretLine {
		return fmt.Errorf("%s needs a second line: to have no secret, set cluster-secret-file to an empty string", NoSecretLine)
	}
	c.Notes = nil // those of the previous snapshot
	return c.setClusterSecrets(secrets)
}

// checkKeepsPeers fails unless secrets includes one of the current ones.
func (c *Config) checkKeepsPeers(secrets []string) error {
	if !slices.ContainsFunc(c.ClusterSecrets(), func(secret string) bool { return slices.Contains(secrets, secret) }) {
		return fmt.Errorf("the node would lose its peers: the file must list the current secret too, or the line %s if the node has no secret", NoSecretLine)
	}
	return nil
}

// switchSecretFile loads the file that CONFIG SET has named. It must contain a current secret, so that a client can
// neither isolate the node by mistake, nor make a file with known content its secret.
func (c *Config) switchSecretFile() (err error) {
	secrets := []string{""}
	if c.ClusterSecretFile != "" {
		if secrets, err = c.RereadClusterSecrets(); err != nil {
			return err
		}
	}
	if err := c.checkKeepsPeers(secrets); err != nil {
		return err
	}
	return c.changeClusterSecrets(secrets)
}

// SecretFileRereadable reports whether --cluster-secret-file names a file that can be read again.
func (c *Config) SecretFileRereadable() bool { return isRereadable(c.ClusterSecretFile) }

// RereadClusterSecrets returns what --cluster-secret-file contains now.
func (c *Config) RereadClusterSecrets() ([]string, error) {
	if !c.SecretFileRereadable() {
		return nil, fmt.Errorf("%s is not a regular file", c.ClusterSecretFile)
	}
	return readClusterSecrets(c.ClusterSecretFile)
}

// SetClusterSecrets publishes secrets that were read from path, unless CONFIG SET has named another file since. A
// serving node must keep one of its secrets. A node that still waits to join has no peers to lose.
func (st *Store) SetClusterSecrets(path string, secrets []string, serving bool) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	old := st.cur.Load()
	if path != old.ClusterSecretFile || slices.Equal(secrets, old.ClusterSecrets()) {
		return nil
	}
	now := *old
	if err := now.changeClusterSecrets(secrets); err != nil {
		return err
	}
	if err := old.checkKeepsPeers(secrets); err != nil && serving {
		return err
	}
	if err := st.applySteps(old, &now, []string{"cluster-secret-file"}); err != nil {
		return err
	}
	st.publish(old, &now)
	return nil
}

// UseRandomClusterSecret publishes a secret that no other node has.
func (st *Store) UseRandomClusterSecret() {
	st.mu.Lock()
	defer st.mu.Unlock()
	old := st.cur.Load()
	now := *old
	now.useRandomSecret()
	st.publish(old, &now)
}

func (c *Config) useRandomSecret() {
	c.ClusterSecret, c.ClusterSecretFile, c.FileSecrets, c.RandomSecret = rand.Text(), "", nil, true
}

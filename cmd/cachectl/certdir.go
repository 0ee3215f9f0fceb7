package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringcache/ringcache/internal/tlsconf"
)

// certDir is a directory of NAME.crt and NAME.key files.
type certDir string

func (d certDir) cert(name string) string { return filepath.Join(string(d), name+".crt") }

func (d certDir) key(name string) string { return filepath.Join(string(d), name+".key") }

// has reports whether either file exists, even as a dangling link.
func (d certDir) has(name string) bool {
	_, certErr := os.Lstat(d.cert(name))
	_, keyErr := os.Lstat(d.key(name))
	return certErr == nil || keyErr == nil
}

// signedBy returns a renewal for each node and client certificate that ca has signed.
func (d certDir) signedBy(ca *tlsconf.Cert) (jobs []certJob, err error) {
	entries, err := os.ReadDir(string(d))
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		name, ok := strings.CutSuffix(entry.Name(), ".crt")
		if !ok || !entry.Type().IsRegular() {
			continue
		}
		chain, err := tlsconf.ReadChain(d.cert(name))
		if err != nil {
			return nil, fmt.Errorf("cannot renew %w; fix or remove the file", err)
		}
		if old := chain[0]; !old.IsCA && old.CheckSignatureFrom(ca.TLS.Leaf) == nil {
			jobs = append(jobs, certJob{name: name, request: tlsconf.Request{Name: old.Subject.CommonName, Hosts: hostsOf(old)}})
		}
	}
	if len(jobs) == 0 {
		return nil, fmt.Errorf("%s has no certificate that its CA has signed; give host names or --client", d)
	}
	return jobs, nil
}

// write stores a key and its certificate. Both are staged first, so that a full disk leaves the old pair intact.
func (d certDir) write(name string, c *tlsconf.Cert, replace bool) error {
	temp, err := os.MkdirTemp(string(d), ".new-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(temp)
	staged := certDir(temp)
	if err := c.Write(staged.cert(name), staged.key(name)); err != nil {
		return err
	}
	if err := installFile(staged.key(name), d.key(name), 0o600, replace); err != nil {
		return err
	}
	return installFile(staged.cert(name), d.cert(name), 0o644, replace)
}

// installFile moves a file into place atomically.
func installFile(from, to string, mode fs.FileMode, replace bool) error {
	if err := os.Chmod(from, mode); err != nil {
		return err
	}
	if replace {
		return os.Rename(from, to)
	}
	return os.Link(from, to) // fails if a concurrent run has created the file
}

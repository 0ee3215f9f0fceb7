package tlsconf

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/youmark/pkcs8"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func write(path string, parts ...[]byte) { check(os.WriteFile(path, bytes.Join(parts, nil), 0o600)) }

func issue(ca *Cert, validFor time.Duration) *Cert {
	return must(ca.Issue(Request{Name: "node", Hosts: []string{"node.test"}, ValidFor: validFor}))
}

// newFiles writes a new CA and node certificate.
func newFiles(t *testing.T) (o Options, ca, node *Cert) {
	dir := t.TempDir()
	o = Options{Pair: KeyPair{CertFile: dir + "/crt", KeyFile: dir + "/key"}, CAFile: dir + "/ca", SessionTimeout: time.Hour, Serve: true, Bus: true}
	ca = must(NewCA("CA", 0))
	node = issue(ca, 0)
	check(node.Write(o.Pair.CertFile, o.Pair.KeyFile))
	write(o.CAFile, ca.CertPEM)
	return o, ca, node
}

func clientOf(o Options, p KeyPair) *tls.Config {
	return must(Client(ClientOptions{CAFile: o.CAFile, CertFile: p.CertFile, KeyFile: p.KeyFile, ServerName: "node.test"}))
}

func handshake(server, client *tls.Config) (tls.ConnectionState, error) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	c, s := tls.Client(must(net.Dial("tcp", l.Addr().String())), client), tls.Server(must(l.Accept()), server)
	served := make(chan error)
	go func() {
		err := s.Handshake()
		s.Close()
		served <- err
	}()
	_, err := io.ReadAll(c) // receives the session ticket
	c.Close()
	return c.ConnectionState(), errors.Join(err, <-served)
}

func TestVerification(t *testing.T) {
	o, _, _ := newFiles(t)
	foreign, _, _ := newFiles(t)
	for mode, want := range map[string][3]bool{"yes": {true, false, false}, AuthOptional: {true, true, false}, AuthNo: {true, true, true}} {
		o.AuthClients = mode
		for i, pair := range []KeyPair{o.Pair, {}, foreign.Pair} {
			if _, err := handshake(must(NewSource(o)).Clients(), clientOf(o, pair)); (err == nil) != want[i] {
				t.Errorf("%s, client %d: %v", mode, i, err)
			}
		}
	}
	sources := []*Source{must(NewSource(o)), must(NewSource(foreign)), must(NewSource(Options{Bus: true}))}
	for i, server := range sources {
		for k, client := range sources {
			if _, err := handshake(server.Bus().Server, client.Bus().Client); (err == nil) != (i == k) {
				t.Errorf("bus from %d to %d: %v", k, i, err)
			}
		}
	}
}

func TestWatchKeepsTheLastGoodFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, ca, _ := newFiles(t)
		s := must(NewSource(o))
		go s.Watch(t.Context(), slog.New(slog.DiscardHandler))
		tick := func() { <-time.After(ReloadInterval); synctest.Wait() } // virtual time
		for want, damage := range map[string]func(){
			"does not match":     func() { write(o.Pair.CertFile, issue(ca, 0).CertPEM) },
			"no such file":       func() { check(os.Remove(o.Pair.KeyFile)) },
			"no PEM certificate": func() { write(o.CAFile) },
			"truncated":          func() { write(o.CAFile, ca.CertPEM, ca.CertPEM[:100]) },
			"valid only":         func() { check(issue(ca, -time.Hour).Write(o.Pair.CertFile, o.Pair.KeyFile)) },
			"the configured CA":  func() { write(o.CAFile, must(NewCA("other", 0)).CertPEM) },
		} {
			before := s.Clients()
			damage()
			tick()
			if err := s.Err(); err == nil || !strings.Contains(err.Error(), want) || s.Clients() != before {
				t.Errorf("got %v, want %q and the old certificate", err, want)
			}
			node := issue(ca, 0)
			check(node.Write(o.Pair.CertFile, o.Pair.KeyFile))
			write(o.CAFile, ca.CertPEM)
			tick()
			if s.Err() != nil || !s.Bus().Server.Certificates[0].Leaf.Equal(node.TLS.Leaf) {
				t.Errorf("after %q: not reloaded: %v", want, s.Err())
			}
		}
	})
}

func TestSessions(t *testing.T) {
	for protocol, version := range map[string]uint16{"TLSv1.1 TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13} {
		o, ca, _ := newFiles(t)
		o.Protocols = protocol
		now := time.Now()
		s, client := &Source{now: func() time.Time { return now }}, clientOf(o, o.Pair)
		client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		resumes := func(when string, want ...bool) {
			for _, want := range want {
				check(s.Update(o))
				if cs := must(handshake(s.Clients(), client)); cs.DidResume != want || cs.Version != version || s.Clients().MinVersion != version {
					t.Errorf("%s, %s: resumed %v, version %x", protocol, when, cs.DidResume, cs.Version)
				}
			}
		}
		resumes("at first", false, true)
		write(o.CAFile, ca.CertPEM, must(NewCA("next", 0)).CertPEM)
		resumes("with a new CA", false, true)
		now = now.Add(o.SessionTimeout + 1)
		resumes("after the timeout", false, true)
		o.SessionTimeout = 0
		resumes("without caching", false, false)
	}
}

func TestBadOptions(t *testing.T) {
	for want, change := range map[string]func(*Options){
		"TLS needs a certificate": func(o *Options) { o.Pair = KeyPair{} },
		"from that CA":            func(o *Options) { o.Pair, o.Serve = KeyPair{}, false },
		"set both":                func(o *Options) { o.ClientPair.KeyFile = "key" },
		"no CA":                   func(o *Options) { o.CAFile = "" },
		"not a regular file":      func(o *Options) { o.CAFile = filepath.Dir(o.CAFile) },
		"openssl rehash":          func(o *Options) { o.CADir = filepath.Dir(o.CAFile) },
		"older versions":          func(o *Options) { o.Protocols = "TLSv1.1" },
		"expected TLSv1.2":        func(o *Options) { o.Protocols = "1.3" },
		"no supported cipher":     func(o *Options) { o.Ciphers = "RC4" },
		"cannot be enforced":      func(o *Options) { o.Ciphers = "HIGH@SECLEVEL=3" },
	} {
		o, _, _ := newFiles(t)
		change(&o)
		if _, err := NewSource(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestCADir(t *testing.T) {
	o, ca, _ := newFiles(t)
	o.CAFile, o.CADir = "", filepath.Dir(o.CAFile)
	check(os.Symlink("ca", o.CADir+"/0123abcd.0"))
	check(os.Symlink("removed", o.CADir+"/0123abcd.1"))
	if cas := must(NewSource(o)).Bus().CAs; len(cas) != 1 || !cas[0].Equal(ca.TLS.Leaf) {
		t.Errorf("got %d CAs, want only the linked one", len(cas))
	}
}

func TestEncryptedKeys(t *testing.T) {
	o, _, node := newFiles(t)
	plain, _ := pem.Decode(node.KeyPEM)
	for _, block := range []*pem.Block{
		{Type: "ENCRYPTED " + keyBlock, Bytes: must(pkcs8.MarshalPrivateKey(node.TLS.PrivateKey, []byte("sesame"), nil))},
		must(x509.EncryptPEMBlock(rand.Reader, keyBlock, plain.Bytes, []byte("sesame"), x509.PEMCipherAES256)), //nolint:staticcheck // the old format
	} {
		write(o.Pair.KeyFile, node.CertPEM, pem.EncodeToMemory(block))
		for _, o.Pair.Passphrase = range []string{"", "sesame", "sesame2"} {
			if _, err := NewSource(o); (err == nil) != (o.Pair.Passphrase == "sesame") || err != nil && strings.Contains(err.Error(), "sesame") {
				t.Errorf("%s with %q: %v", block.Type, o.Pair.Passphrase, err)
			}
		}
	}
}

func TestCiphers(t *testing.T) {
	for list, want := range map[string]int{
		"DEFAULT:!MEDIUM": 6, "HIGH:!aNULL:!RSA:!SHA256@STRENGTH": 6, "ECDHE+AESGCM": 4, "!AES128:ALL": 4, "ALL:-AES:AES256": 4,
		"ECDHE-RSA-AES256-GCM-SHA384:DHE-RSA-AES256-SHA": 1, "aRSA:+CHACHA20": 3, "ALL:!ECDHE": 0, ":": 0,
	} {
		if got, err := parseCiphers(list); len(got) != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %d suites, %v; want %d", list, len(got), err, want)
		}
	}
}

func FuzzInputs(f *testing.F) {
	ca := must(NewCA("CA", 0))
	f.Add("TLSv1.2", "ALL:!AES+aRSA@STRENGTH", append(ca.CertPEM, ca.KeyPEM...))
	f.Add("", "", withTrust(ca, nil, nil))
	f.Fuzz(func(t *testing.T, protocols, ciphers string, file []byte) {
		if c, err := baseConfig(protocols, ciphers); err == nil && (c.MinVersion < tls.VersionTLS12 || len(c.CipherSuites) == 0) {
			t.Errorf("version %x, suites %v", c.MinVersion, c.CipherSuites)
		}
		if got, err := parseCertificates(file); err == nil && len(got.certs)+len(got.unsupported) == 0 {
			t.Error("no certificate and no error")
		}
		if cert := new(x509.Certificate); applyTrustSettings(cert, file) == nil && len(cert.ExtKeyUsage) == 0 {
			t.Error("trust settings allow every purpose")
		}
		if key, err := decryptKey(file, "sesame"); err != nil && key != nil {
			t.Error("both a key and an error")
		}
	})
}

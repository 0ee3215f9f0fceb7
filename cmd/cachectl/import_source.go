package main

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"

	"golang.org/x/term"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/aof"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/follow"
	"github.com/ringcache/ringcache/internal/transfer/psync"
	"github.com/ringcache/ringcache/internal/transfer/scan"
)

const sourcePasswordVariable = "RINGCACHE_SOURCE_PASSWORD"

// sourceLogin holds the source's credentials. The target's are never sent to the source.
type sourceLogin struct {
	User     string `placeholder:"NAME" help:"User name at the source."`
	PassFile string `placeholder:"FILE" predictor:"file" help:"Read the source's password from FILE."`
	CACert   string `name:"cacert" placeholder:"FILE" predictor:"file" help:"CA certificates to trust for the source. This flag and the next four imply TLS."`
	Cert     string `placeholder:"FILE" predictor:"file" help:"Client certificate for the source."`
	Key      string `placeholder:"FILE" predictor:"file" help:"Private key of that certificate."`
	SNI      string `placeholder:"NAME" help:"Name to expect in the source's certificates. Default: the host."`
	Insecure bool   `help:"Do not verify the source's certificate."`
}

// endpoint reads the credentials for a URL. Flags take precedence over the URL, and the URL over the variable.
func (l sourceLogin) endpoint(url string) (endpoint.Endpoint, error) {
	e, err := endpoint.Parse(url)
	if err != nil {
		return e, err
	}
	e.User, e.Password = cmp.Or(l.User, e.User), cmp.Or(e.Password, config.CutLineEnd(os.Getenv(sourcePasswordVariable)))
	if l.PassFile != "" {
		if e.Password, err = config.ReadSecret(l.PassFile); err != nil {
			return e, fmt.Errorf("--source-pass-file: %w", err)
		}
	}
	o := tlsconf.ClientOptions{CAFile: l.CACert, CertFile: l.Cert, KeyFile: l.Key, ServerName: l.SNI, Insecure: l.Insecure}
	if o != (tlsconf.ClientOptions{}) {
		e.TLS, err = tlsconf.Client(o)
	}
	return e, err
}

// openSource opens the file, or finds the source's servers. It reads no data yet.
func (j *importJob) openSource() error {
	if !endpoint.IsURL(j.flags.Source) {
		return j.openFile(j.flags.Source)
	}
	server, err := j.flags.Login.endpoint(j.flags.Source)
	if err != nil {
		return err
	}
	j.report.Source = server.Addr
	if server.DB != endpoint.AllDatabases {
		j.filter.Databases = []int{server.DB}
	}
	if j.target != nil {
		err = j.target.CheckDistinct(j.ctx, server)
	}
	if err == nil {
		j.servers, err = server.Discover(j.ctx)
	}
	return explainSource(server, err)
}

func (j *importJob) openFile(path string) error {
	if path == transfer.Stdin && term.IsTerminal(int(os.Stdin.Fd())) {
		return errors.New("standard input is a terminal: pipe an RDB file into it, or name the file")
	}
	file, err := j.openPath(path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && strings.ContainsAny(path, ":@"): // not echoed: it may contain a password
		return errors.New("the source is neither an existing file nor a URL; for a server, write redis://HOST:PORT")
	case err != nil:
		return err
	}
	j.file, j.report.Source, j.report.Method = file, file.String(), methodFile
	return nil
}

// sourceFile is an RDB file, a pipe, or append-only files.
type sourceFile interface {
	transfer.Source
	io.Closer
	Rewindable() bool
	Rewind() error
}

func (j *importJob) openPath(path string) (sourceFile, error) {
	if path == transfer.Stdin {
		return transfer.OpenFile(path)
	}
	files, err := aof.Find(path)
	if part, ok := errors.AsType[*aof.PartError](err); ok && part.IsRDB {
		err = j.doubt(fmt.Errorf("%s has only a part of the data of %s", path, part.Manifest),
			"import that manifest, or for this part alone, a copy of the file in another directory")
	}
	switch {
	case err != nil:
		return nil, err
	case files == nil:
		return transfer.OpenFile(path)
	default:
		j.say("Reading %s.", counted(len(files), "append-only file"))
		source, err := aof.Open(j.ctx, path, files, j.flags.SpoolDir)
		if err == nil && source.TornTail != nil {
			j.warn("%v; importing the writes before that, as Redis does with aof-load-truncated", source.TornTail)
		}
		return source, err
	}
}

// explainSource names the flags that may fix a failure to log in to the source.
func explainSource(server endpoint.Endpoint, err error) error {
	if name, ok := errors.AsType[x509.HostnameError](err); ok {
		return errors.New(hostnameHint(server.Addr, name, "--source-sni"))
	}
	switch reply := errorReply(err); {
	case err == nil:
		return nil
	case strings.HasPrefix(reply, "NOAUTH"), strings.HasPrefix(reply, "WRONGPASS"):
		return fmt.Errorf("%w (use --source-user, and --source-pass-file or %s)", err, sourcePasswordVariable)
	case tlsHint(server.Addr, err) != "":
		return fmt.Errorf("%w (check the port, --source-cacert, --source-sni and --source-cert)", err)
	case server.TLS == nil && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)):
		return fmt.Errorf("%w (for a TLS port, use rediss://)", err)
	}
	return err
}

// snapshot returns one snapshot for each file or server, from its beginning. again says that another call may follow.
func (j *importJob) snapshot(again bool) ([]transfer.Source, error) {
	spool := transfer.Spool{Dir: j.flags.SpoolDir, Limit: int64(j.flags.SpoolLimit)}
	switch {
	case j.file != nil && j.file.Rewindable():
		return []transfer.Source{j.file}, j.file.Rewind()
	case j.file != nil:
		readsTwice := again || j.flags.Verify && !j.flags.DryRun
		if pipe, ok := j.file.(*transfer.File); ok && readsTwice {
			spooled, err := spool.CopyFile(j.ctx, pipe)
			if err != nil {
				return nil, err
			}
			_ = j.file.Close()
			j.file = spooled
		}
		return []transfer.Source{j.file}, nil
	case j.session != nil:
		err := j.session.Rewind()
		return j.session.Sources(), err
	}
	sources, err := j.startSnapshot()
	if j.session != nil && again {
		if err = j.session.Spool(spool); err != nil { // the next call requests a new snapshot
			j.session.Close()
			j.session = nil
		}
	}
	return sources, err
}

// startSnapshot begins to read the servers.
func (j *importJob) startSnapshot() (sources []transfer.Source, err error) {
	rescan := len(j.scans) > 0
	if c := j.flags; c.Method != methodScan && !rescan {
		j.report.Method = methodPSync
		j.say("Requesting a snapshot from %s.", counted(len(j.servers.Shards), "server"))
		j.session, err = follow.Start(j.ctx, j.servers, psync.Options{Follow: c.Follow && !c.DryRun, SpoolDir: c.SpoolDir, SpoolBytes: int64(c.SpoolLimit)})
		switch {
		case err == nil:
			for _, text := range j.session.Warnings() {
				j.warn("%s", text)
			}
			return j.session.Sources(), nil
		case !errors.Is(err, psync.ErrForbidden) || c.Method == methodPSync:
			return nil, err
		case c.Follow:
			return nil, fmt.Errorf("%w; --follow needs it: allow PSYNC and REPLCONF, or stop the writers and omit --follow", err)
		}
		j.warn("%v; falling back to SCAN, which is exact only while nobody writes to the source", err)
	}
	j.report.Method = methodScan
	for _, shard := range j.servers.Shards {
		s, err := scan.Open(j.ctx, shard, j.filter)
		if err != nil {
			return nil, err
		}
		if s.Warning != nil && !rescan {
			j.warn("%v", s.Warning)
		}
		j.scans, sources = append(j.scans, s), append(sources, s)
	}
	return sources, nil
}

// closeSource releases what openSource and startSnapshot have opened.
func (j *importJob) closeSource() {
	if j.file != nil {
		_ = j.file.Close()
	}
	if j.session != nil {
		j.session.Close()
	}
	for _, s := range j.scans {
		s.Close()
	}
}

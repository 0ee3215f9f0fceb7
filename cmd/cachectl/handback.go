package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"unicode/utf8"

	"github.com/ringcache/ringcache/internal/handback"
	"github.com/ringcache/ringcache/internal/transfer"
)

// maxShownUnsupported is how many keys and libraries the text names. The JSON report has more.
const maxShownUnsupported = 50

type handbackCmd struct {
	Dir string `arg:"" predictor:"file" help:"Data directory of a stopped single node."`

	For             string   `placeholder:"SERVER" help:"Server to write for, such as redis-6.2 or valkey-9. Default: the one that the node has replaced, or redis-7.0."`
	Modules         []string `enum:"json,bloom" placeholder:"NAME" help:"Modules that the server has: json, bloom. JSON documents and Bloom filters need them."`
	SkipUnsupported bool     `help:"Leave out the keys and functions that the server cannot hold, instead of stopping."`
	SkipDamaged     bool     `help:"Read past damage in the journal. Keys may then be missing or outdated."`
	RDBOnly         bool     `name:"rdb-only" help:"Write no append-only files. The server must then start with appendonly no."`
	DBFilename      string   `name:"dbfilename" placeholder:"NAME" help:"The server's dbfilename, if it has changed."`
	AppendDirname   string   `name:"appenddirname" placeholder:"NAME" help:"The server's appenddirname, if it has changed."`
	AppendFilename  string   `name:"appendfilename" placeholder:"NAME" help:"The server's appendfilename, if it has changed."`
	SpoolDir        string   `placeholder:"DIR" predictor:"file" help:"Directory for temporary files. Default: the temporary directory."`
}

func (*handbackCmd) Help() string {
	return `Writes the keys and functions of a stopped single node to an RDB file and to append-only files, in the format of the
Redis or Valkey that the node has replaced. That server then starts from the directory, with or without appendonly.
Older files are renamed to NAME.superseded-TIME, and the journal stays unchanged. The command changes nothing if the
server cannot hold a key, or has written to the directory since the node ran. For a cluster, use backup.

    cachectl handback /var/lib/redis`
}

func (c *handbackCmd) Validate() (err error) {
	if c.For != "" {
		_, err = handback.ParseServer(c.For)
	}
	return err
}

// handbackReport is the output with -o json, also after a failure.
type handbackReport struct {
	OK       bool     `json:"ok"`
	Error    string   `json:"error,omitempty"`
	Warnings []string `json:"warnings,omitempty"`

	Dir string `json:"dir"`
	handback.Result
	Listed []unsupportedItem `json:"unsupported,omitempty"`
}

// unsupportedItem is a [handback.Unsupported] in JSON.
type unsupportedItem struct {
	DB      *int    `json:"db,omitempty"`
	Key     *string `json:"key,omitempty"`
	Raw     []byte  `json:"key_base64,omitempty"` // if the key is not UTF-8
	Library string  `json:"library,omitempty"`
	Reason  string  `json:"reason"`
}

func (c *handbackCmd) Run(e *env) (err error) {
	defer limitGarbage()()
	var r handbackReport
	if r.Dir, err = filepath.Abs(c.Dir); err != nil {
		return err
	}
	o := handback.Options{
		Dir: r.Dir, Server: c.For, JSON: slices.Contains(c.Modules, "json"), Bloom: slices.Contains(c.Modules, "bloom"),
		NoAppendOnly: c.RDBOnly, SkipUnsupported: c.SkipUnsupported, SkipDamaged: c.SkipDamaged, SpoolDir: c.SpoolDir,
		Warn: func(err error) {
			r.Warnings = append(r.Warnings, errorText(err))
			fmt.Fprintln(e.stderr, "cachectl:", plain(errorText(err)))
		},
	}
	o.Names.DBFilename, o.Names.AppendDirname, o.Names.AppendFilename = c.DBFilename, c.AppendDirname, c.AppendFilename
	if r.Result, err = handback.Run(e.ctx, o); errors.Is(err, handback.ErrUnsupported) {
		err = fmt.Errorf("RDB version %d cannot hold %d of the keys and function libraries, so nothing was changed: "+
			"change them, name a newer server with --for, or leave them out with --skip-unsupported", r.RDBVersion, r.UnsupportedCount)
	}
	if r.OK = err == nil; !r.OK {
		r.Error = errorText(err)
	}
	if e.json {
		r.listUnsupported()
		return cmp.Or(err, e.writeJSON(r))
	}
	if r.printUnsupported(e.stdout); r.OK {
		r.printSummary(e.stdout)
	}
	return err
}

func (r *handbackReport) listUnsupported() {
	for _, u := range r.Unsupported {
		item := unsupportedItem{Library: u.Library, Reason: u.Reason}
		if u.Library == "" {
			item.DB, item.Key = new(u.DB), new(string(u.Key))
		}
		if !utf8.Valid(u.Key) {
			item.Raw = u.Key
		}
		r.Listed = append(r.Listed, item)
	}
}

func (r *handbackReport) printUnsupported(w io.Writer) {
	shown := r.Unsupported[:min(len(r.Unsupported), maxShownUnsupported)]
	if len(shown) > 0 {
		fmt.Fprintln(w, "The server cannot hold:")
	}
	for _, u := range shown {
		if u.Library != "" {
			fmt.Fprintf(w, "  library %q: %s\n", u.Library, u.Reason)
		} else {
			fmt.Fprintf(w, "  db %d, key %s: %s\n", u.DB, keyText(string(u.Key)), u.Reason)
		}
	}
	if more := r.UnsupportedCount - int64(len(shown)); more > 0 {
		fmt.Fprintf(w, "  and %d more; -o json lists %d in all\n", more, len(r.Unsupported))
	}
}

func (r *handbackReport) printSummary(w io.Writer) {
	contents := contentsText(&transfer.Counts{Totals: transfer.Totals{Keys: r.Keys, Bytes: r.Bytes}, Functions: r.Functions})
	verb := "Wrote"
	if r.Unchanged {
		verb = "Nothing has changed since an earlier run wrote"
	}
	fmt.Fprintf(w, "%s %s in RDB version %d, for %s:\n  %s\n", verb, contents, r.RDBVersion, r.Server, plain(r.RDB))
	appendOnly := "It must have appendonly no."
	if r.AppendOnly != "" {
		fmt.Fprintf(w, "  %s\n", plain(r.AppendOnly))
		appendOnly = "It loads the same keys with appendonly yes or no."
	}
	if r.UnsupportedCount > 0 {
		fmt.Fprintf(w, "Left out %d of the keys and function libraries. %s still has them.\n", r.UnsupportedCount, plain(r.Source))
	}
	if len(r.SetAside) > 0 {
		fmt.Fprintln(w, "Set aside:")
	}
	for _, path := range r.SetAside {
		fmt.Fprintf(w, "  %s\n", plain(path))
	}
	fmt.Fprintf(w, "Start the server as before, with dir %s and dbfilename %s. %s\n", plain(r.Dir), plain(r.DBFilename), appendOnly)
}

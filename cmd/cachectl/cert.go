package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/tlsconf"
)

const (
	caName      = "ca"
	maxCertDays = 3650
	maxHostLen  = 253
)

var (
	certName = regexp.MustCompile(`^\w[\w.@-]{0,47}$`)
	certHost = regexp.MustCompile(`^(\*\.)?\w[\w-]{0,62}(\.\w[\w-]{0,62})*$`)
)

type certCmd struct {
	Hosts  []string `arg:"" optional:"" name:"host" help:"DNS names and IP addresses by which clients reach the nodes. A name may begin with a wildcard."`
	Name   string   `default:"node" help:"Base name of the node certificate's files."`
	Client []string `placeholder:"USER" help:"Create a client certificate for each of these ACL users."`
	Dir    string   `default:"tls" predictor:"file" help:"Directory of the CA and the certificates."`
	Days   int      `default:"365" help:"Validity of node and client certificates."`
	Renew  bool     `help:"Replace existing certificates and their keys. Without hosts and --client, renew all that the CA has signed."`
}

func (*certCmd) Help() string {
	return `Writes NAME.crt, and NAME.key with mode 0600, signed by the directory's ca.crt and ca.key. If there is no CA, it creates one for ten years.
It replaces files only with --renew, and never the CA. It connects to no node.

    cachectl cert cache1 cache2 cache3 10.0.0.1 10.0.0.2 10.0.0.3
    cachectl cert --name cache4 cache4 10.0.0.4
    cachectl cert --client app,ops
    cachectl cert --renew

Copy ca.crt, node.crt and node.key to the nodes, which reload them without a restart. Keep ca.key off the nodes.`
}

func (c *certCmd) Validate() error {
	if len(c.Hosts)+len(c.Client) == 0 && !c.Renew {
		return errors.New("give the nodes' host names, --client or --renew")
	}
	if c.Days < 1 || c.Days > maxCertDays {
		return fmt.Errorf("--days must be 1 to %d", maxCertDays)
	}
	for _, host := range c.Hosts {
		if net.ParseIP(host) == nil && (len(host) > maxHostLen || !certHost.MatchString(host)) {
			return fmt.Errorf("%q is not a DNS name or an IP address; omit ports, and separate hosts with spaces", host)
		}
	}
	taken := []string{caName}
	for _, name := range append([]string{c.Name}, c.Client...) {
		if !certName.MatchString(name) {
			return fmt.Errorf("invalid name %q: use up to 48 letters, digits and _.@-, starting with a letter or digit", name)
		}
		if slices.Contains(taken, strings.ToLower(name)) {
			return fmt.Errorf("the name %q is taken by the CA or another certificate; choose another", name)
		}
		taken = append(taken, strings.ToLower(name))
	}
	return nil
}

// certJob is a certificate to write.
type certJob struct {
	name    string // of its files
	request tlsconf.Request
	cert    *tlsconf.Cert
}

// certReport is an element of the JSON output.
type certReport struct {
	Cert    string    `json:"cert"`
	Key     string    `json:"key"`
	Hosts   []string  `json:"hosts"`
	Expires time.Time `json:"expires"`
}

func (c *certCmd) Run(e *env) error {
	dir := certDir(c.Dir)
	jobs, err := c.issue(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return err
	}
	var reports []certReport
	for _, job := range jobs {
		if err := dir.write(job.name, job.cert, c.Renew); err != nil {
			return err
		}
		leaf := job.cert.TLS.Leaf
		r := certReport{dir.cert(job.name), dir.key(job.name), hostsOf(leaf), leaf.NotAfter}
		reports = append(reports, r)
		if !e.json {
			fmt.Fprintf(e.stdout, "wrote %s and %s, valid for %.0f days\n", plain(r.Cert), plain(r.Key), time.Until(r.Expires).Hours()/24)
		}
	}
	if e.json {
		return e.writeJSON(reports)
	}
	return nil
}

// issue creates all certificates in memory, so that a refusal changes no file.
func (c *certCmd) issue(dir certDir) (issued []certJob, err error) {
	var ca *tlsconf.Cert
	if c.Renew || dir.has(caName) {
		ca, err = tlsconf.LoadCA(dir.cert(caName), dir.key(caName))
	} else {
		ca, err = tlsconf.NewCA("ringcache CA", 0)
		issued = append(issued, certJob{name: caName, cert: ca})
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use the CA: %w; --dir must hold ca.crt and ca.key", err)
	}
	left := time.Until(ca.TLS.Leaf.NotAfter)
	if left <= 0 {
		return nil, fmt.Errorf("%s has expired; create a new CA in another --dir", dir.cert(caName))
	}
	jobs := c.requested()
	if len(jobs) == 0 {
		if jobs, err = dir.signedBy(ca); err != nil {
			return nil, err
		}
	}
	for _, job := range jobs {
		if !c.Renew && dir.has(job.name) {
			return nil, fmt.Errorf("%s or its key already exists; replace both with --renew, or choose another name", dir.cert(job.name))
		}
		job.request.ValidFor = min(time.Duration(c.Days)*24*time.Hour, left)
		if job.cert, err = ca.Issue(job.request); err != nil {
			return nil, err
		}
		issued = append(issued, job)
	}
	return issued, nil
}

func (c *certCmd) requested() (jobs []certJob) {
	if len(c.Hosts) > 0 {
		// No user name contains a space, so a node's certificate logs in as nobody.
		jobs = append(jobs, certJob{name: c.Name, request: tlsconf.Request{Name: "ringcache " + c.Name, Hosts: c.Hosts}})
	}
	for _, user := range c.Client {
		jobs = append(jobs, certJob{name: user, request: tlsconf.Request{Name: user}})
	}
	return jobs
}

// Command cachectl inspects and administers a ringcache cluster over RESP, through any node. Each subcommand is a kong
// command struct with a Run method, and optional Help and Validate methods.
//
// Exit codes: 0 success, 1 failure (with one line on standard error), 2 usage error.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"
	"golang.org/x/term"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
)

// version is set by the build.
var version = "dev"

const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
)

// requestTimeout bounds connecting plus one request that the node can serve from its local state.
const requestTimeout = 5 * time.Second

// maxReply bounds a reply's memory. A 1000-node status takes 300 kB, and 16384 slots with five copies 50 MB.
const maxReply = 128 << 20

// helpColumns is the maximum width of the help.
const helpColumns = 100

// grammar defines the command line for kong.
type grammar struct {
	Addr     string           `short:"a" env:"RINGCACHE_ADDR" placeholder:"HOST:PORT" help:"Client address of any node. Default: 127.0.0.1 and $$RINGCACHE_PORT or 7000."`
	Output   string           `short:"o" enum:"table,json" default:"table" placeholder:"table|json" help:"How to print what is."`
	User     string           `env:"RINGCACHE_USER" help:"User to log in as."`
	Pass     string           `env:"RINGCACHE_REQUIREPASS" placeholder:"PASSWORD" help:"Password; better in a file, or in the environment as RINGCACHE_REQUIREPASS."`
	PassFile string           `env:"RINGCACHE_REQUIREPASS_FILE" placeholder:"FILE" predictor:"file" help:"Read the password from FILE, unless --pass has it."`
	Version  kong.VersionFlag `help:"Show the version."`

	Wait   waitCmd   `cmd:"" help:"Wait until the cluster is up, fully served and fully replicated."`
	Status statusCmd `cmd:"" help:"Show the cluster and its nodes."`
	Nodes  nodesCmd  `cmd:"" help:"Show the ids of the nodes, and what they were started with."`
	Slots  slotsCmd  `cmd:"" help:"Show which nodes have which slots, or which slots are used most."`

	Hotkeys hotkeysCmd `cmd:"" help:"Show the keys that are used most."`
	Logs    logsCmd    `cmd:"" help:"Show the logs of all nodes, merged by time."`
	Top     topCmd     `cmd:"" help:"Show what the nodes use: processor, memory, network and disk."`
	Advise  adviseCmd  `cmd:"" help:"Say what limits the cluster, and what to do about it."`
	Doctor  doctorCmd  `cmd:"" help:"Check how the nodes and their machines are set up."`

	Rebalance rebalanceCmd `cmd:"" help:"Have slots move to where they should be, while clients work."`

	Failover failoverCmd `cmd:"" help:"Have a node hand over what it is primary of."`
	Drain    drainCmd    `cmd:"" help:"Empty a node: its slots and copies go to others."`
	Remove   removeCmd   `cmd:"" help:"Forget a node that holds nothing, or is down."`
	Recover  recoverCmd  `cmd:"" help:"Go on with the nodes that are left, where most are gone for good."`

	Completion completionCmd `cmd:"" help:"Print the script with which a shell completes commands."`
}

const description = `Looks at and steers a ringcache cluster, through any of its nodes.

Examples:
  cachectl wait --nodes 3 --timeout 1m && run-my-tests
  cachectl -a 10.0.0.4:7000 status
  cachectl nodes -o json | jq -r '.[] | select(.state == "down") | .addr'

Exit codes: 0 done, 1 refused or failed, 2 usage.`

// env holds the connection options and outputs that every subcommand gets.
type env struct {
	ctx    context.Context
	addr   string
	login  client.Options
	json   bool
	stdout io.Writer
	stderr io.Writer
	tty    bool // stdout is a terminal: tables get borders
	terminal
}

func (e *env) dial(ctx context.Context) (*client.Conn, error) {
	return client.Dial(ctx, e.addr, e.login)
}

// withConn calls fn on a new connection, within requestTimeout.
func (e *env) withConn(ctx context.Context, fn func(context.Context, *client.Conn) error) error {
	return e.withConnTimeout(ctx, requestTimeout, fn)
}

func (e *env) withConnTimeout(ctx context.Context, timeout time.Duration, fn func(context.Context, *client.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := e.dial(ctx)
	if err == nil {
		defer c.Close()
		err = fn(ctx, c)
	}
	if timedOut(err) {
		return &timeoutError{e.addr, err}
	}
	return err
}

// timeoutError replaces a verbose network timeout error with one that names the node.
type timeoutError struct {
	addr  string
	cause error
}

func (n *timeoutError) Error() string { return "no answer from " + n.addr }

func (n *timeoutError) Unwrap() error { return n.cause }

// status fetches CLUSTER STATUS.
func (e *env) status(ctx context.Context) (s *client.Status, err error) {
	err = e.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		s, err = c.Status(ctx)
		return err
	})
	if refused := (*client.ServerError)(nil); errors.As(err, &refused) && strings.HasPrefix(refused.Text, "ERR unknown ") {
		err = &otherServerError{e.addr, err}
	}
	return s, err
}

// otherServerError means that the server at addr is not ringcache, but perhaps Redis.
type otherServerError struct {
	addr  string
	cause error
}

func (o *otherServerError) Error() string {
	return fmt.Sprintf("%s is another server than a node of ringcache: %s", o.addr, o.cause)
}

func (o *otherServerError) Unwrap() error { return o.cause }

func main() {
	args := config.HideArgs(passFlag)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	tty := term.IsTerminal(int(os.Stdout.Fd()))
	os.Exit(run(ctx, args[1:], os.Stdout, os.Stderr, tty)) //nolint:gocritic // the process ends: nothing is left to stop
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer, tty bool) int {
	var g grammar
	out, screen := &output{w: stdout}, terminalOf(stdout, tty)
	stdout = out
	done := false
	parser, err := kong.New(&g,
		kong.Name("cachectl"),
		kong.Description(description),
		kong.Vars{"version": "cachectl " + version},
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, WrapUpperBound: helpColumns, NoAppDescFormat: true}),
		kong.Writers(stdout, stderr),
		kong.Exit(func(int) { done = true }),
	)
	if err != nil {
		return fail(stderr, exitFailed, err)
	}
	if len(args) == 1 && args[0] == completeWord {
		return completeLine(ctx, parser)
	}
	chosen, err := parser.Parse(args)
	switch {
	case out.failed() != nil: // writing the help failed
		return fail(stderr, exitFailed, out.failed())
	case done:
		return exitDone
	case err != nil:
		return fail(stderr, exitUsage, fmt.Errorf("%w (cachectl -h shows how)", config.HideValues(err, args, passFlag)))
	}
	if strings.Contains(g.Addr, "://") {
		// do not echo the URL: it may hold a password
		return fail(stderr, exitUsage, errors.New("--addr: want HOST:PORT, and no URL"))
	}
	password, err := g.password(onlyFile(chosen))
	if err != nil {
		return fail(stderr, exitFailed, err)
	}
	e := &env{
		ctx:      ctx,
		addr:     address(g.Addr, stderr),
		login:    client.Options{User: config.CutLineEnd(g.User), Password: password, MaxReply: maxReply},
		json:     g.Output == "json",
		stdout:   stdout,
		stderr:   stderr,
		tty:      tty,
		terminal: screen,
	}
	if err = e.runChosen(chosen); err == nil {
		err = out.failed()
	}
	if err != nil {
		return fail(stderr, exitFailed, err)
	}
	return exitDone
}

const passFlag = "pass"

// onlyFile reports whether the command line has --pass-file but not --pass.
func onlyFile(c *kong.Context) bool {
	has := func(flag string) bool {
		return slices.ContainsFunc(c.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == flag })
	}
	return has(passFlag+"-file") && !has(passFlag)
}

// password returns --pass or the content of --pass-file. If both are set, fromFile selects the file.
func (g *grammar) password(fromFile bool) (string, error) {
	if g.Pass != "" && !fromFile || g.PassFile == "" {
		return config.CutLineEnd(g.Pass), nil
	}
	text, err := config.ReadSecret(config.CutLineEnd(g.PassFile))
	if err != nil {
		return "", fmt.Errorf("--pass-file: %w", err)
	}
	return text, nil
}

// address returns the --addr value or, if that is empty, the local node's address, honoring RINGCACHE_PORT.
func address(given string, stderr io.Writer) string {
	if given = config.CutLineEnd(given); given != "" {
		return given
	}
	const variable, usual = "RINGCACHE_PORT", "127.0.0.1:7000"
	switch port := config.CutLineEnd(os.Getenv(variable)); {
	case config.IsKubernetesServiceVar(variable, port):
		fmt.Fprintf(stderr, "cachectl: %s is ignored, as Kubernetes sets it to the address of a service; asking %s\n", variable, usual)
		return usual
	case port != "":
		return "127.0.0.1:" + port
	}
	return usual
}

// fail prints one line and returns the code.
func fail(stderr io.Writer, code int, err error) int {
	text := err.Error()
	if refused := (*client.ServerError)(nil); errors.As(err, &refused) && refused.Code() == "NOAUTH" {
		text += " Give the password with --pass-file, or in RINGCACHE_REQUIREPASS."
	}
	if errors.Is(err, context.Canceled) {
		text = "interrupted"
	}
	fmt.Fprintf(stderr, "cachectl: %s\n", plain(strings.Join(strings.Fields(text), " ")))
	return code
}

// Command cachectl looks at and steers a ringcache cluster. It speaks RESP to any one node, which answers for all. Each
// subcommand is a file of its own.
//
// Exit codes: 0 done, 1 refused or failed, with one line on standard error that says why, 2 usage.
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

// Exit codes.
const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
)

// requestTimeout bounds connecting and one request: a node answers these from what it knows, at once.
const requestTimeout = 5 * time.Second

// maxReply bounds a reply in bytes of memory: the status of a thousand nodes takes 300 kB, the placement of 16384 slots of
// five copies each 50 MB.
const maxReply = 128 << 20

// helpColumns is the widest help, in columns.
const helpColumns = 100

// grammar is the command line.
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

// env is what a subcommand works with.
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

// dial connects to the node.
func (e *env) dial(ctx context.Context) (*client.Conn, error) {
	return client.Dial(ctx, e.addr, e.login)
}

// ask connects, has fn ask one thing within requestTimeout, and closes.
func (e *env) ask(ctx context.Context, fn func(context.Context, *client.Conn) error) error {
	return e.askFor(ctx, requestTimeout, fn)
}

// askFor is ask with another bound.
func (e *env) askFor(ctx context.Context, timeout time.Duration, fn func(context.Context, *client.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := e.dial(ctx)
	if err == nil {
		defer c.Close()
		err = fn(ctx, c)
	}
	if timedOut(err) {
		return &noAnswerError{e.addr, err}
	}
	return err
}

// noAnswerError says that a node has not answered in time. The error of the network names sockets and says less.
type noAnswerError struct {
	addr  string
	cause error
}

// Error names the node.
func (n *noAnswerError) Error() string { return "no answer from " + n.addr }

// Unwrap is the error of the network.
func (n *noAnswerError) Unwrap() error { return n.cause }

// status asks for the state of the cluster.
func (e *env) status(ctx context.Context) (s *client.Status, err error) {
	err = e.ask(ctx, func(ctx context.Context, c *client.Conn) error {
		s, err = c.Status(ctx)
		return err
	})
	if refused := (*client.ServerError)(nil); errors.As(err, &refused) && strings.HasPrefix(refused.Text, "ERR unknown ") {
		err = &otherServerError{e.addr, err}
	}
	return s, err
}

// otherServerError says that no node of ringcache is at an address, but maybe a Redis.
type otherServerError struct {
	addr  string
	cause error
}

// Error names the server.
func (o *otherServerError) Error() string {
	return fmt.Sprintf("%s is another server than a node of ringcache: %s", o.addr, o.cause)
}

// Unwrap is what the server has answered.
func (o *otherServerError) Unwrap() error { return o.cause }

func main() {
	args := config.HideArgs(passFlag)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	tty := term.IsTerminal(int(os.Stdout.Fd()))
	os.Exit(run(ctx, args[1:], os.Stdout, os.Stderr, tty)) //nolint:gocritic // the process ends: nothing is left to stop
}

// run is the whole program: it returns the exit code.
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
	case out.failed() != nil: // help that could not be written
		return fail(stderr, exitFailed, out.failed())
	case done:
		return exitDone
	case err != nil:
		return fail(stderr, exitUsage, fmt.Errorf("%w (cachectl -h shows how)", config.HideValues(err, args, passFlag)))
	}
	if strings.Contains(g.Addr, "://") {
		return fail(stderr, exitUsage, errors.New("--addr: want HOST:PORT, and no URL")) // which is not shown, as it may hold a password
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

// passFlag is the flag of the password.
const passFlag = "pass"

// onlyFile reports whether the command line has --pass-file and not --pass, which then can only be from the environment.
func onlyFile(c *kong.Context) bool {
	has := func(flag string) bool {
		return slices.ContainsFunc(c.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == flag })
	}
	return has(passFlag+"-file") && !has(passFlag)
}

// password is what --pass says, or the file that --pass-file names. The file comes first if fromFile is true. Variables may
// end with a line end.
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

// address is where to connect: what the command line or RINGCACHE_ADDR says, else this machine's node, whose port the
// environment may name as it does for the node.
func address(given string, stderr io.Writer) string {
	if given = config.CutLineEnd(given); given != "" {
		return given
	}
	const variable, usual = "RINGCACHE_PORT", "127.0.0.1:7000"
	switch port := config.CutLineEnd(os.Getenv(variable)); {
	case config.OfService(variable, port):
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

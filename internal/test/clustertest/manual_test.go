package clustertest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestManual runs the commands of the README and the tutorial in a shell, and compares their output with the page's.
func TestManual(t *testing.T) {
	testenv.Tool(t, "redis-cli")
	parallel(t)
	for _, name := range []string{"README.md", "docs/tutorial.md"} {
		t.Run(filepath.Base(name), func(t *testing.T) {
			page, err := os.ReadFile(filepath.Join("../../..", name))
			if err != nil {
				t.Fatal(err)
			}
			if err := newManualShell(t, filepath.Dir(Binary(t))).follow(string(page)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestManualRejectsWrongPages(t *testing.T) {
	block := func(lines string) string { return "```console\n" + lines + "\n```\n" }
	sh, good := newManualShell(t, t.TempDir()), block("$ make test\n$ x=1\n$ echo $x\n1")
	if err := sh.follow(good); err != nil {
		t.Fatal(err)
	}
	for bad, want := range map[string]string{
		block("$ echo 1\n2"):     "the page shows",
		block("$ echo 1"):        "the page shows",
		block("$ false | cat"):   "exit code 1",
		block("$ make install"):  "exit code 1",
		block("echo 1"):          "must begin with",
		"```sh\necho 1\n```\n":   "would not be run",
		"\n    echo 1\n":         "would not be run",
		"```console\n$ echo 1\n": "unclosed",
	} {
		if err := sh.follow(good + bad); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", bad, err, want)
		}
	}
}

// manualPrelude stands in for make: `make test` would recurse, and the test already has the programs that
// `make build` and `make run` compile. redis-cli prints as on a terminal.
const manualPrelude = `set -o pipefail
make() {
	case "$*" in
	build) ln -s "$BINARIES" bin ;;
	run) make build && exec bin/cached local --port "$RINGCACHE_PORT" ;;
	test) ;;
	*) echo "the test cannot run make $*"; return 1 ;;
	esac
}
redis-cli() { command redis-cli --no-raw "$@"; }
`

// Pages may use ten client ports from 7000, and ten HTTP ports from 7080.
const manualFirstPort, manualPorts = 7000, 90

var (
	manualPort = regexp.MustCompile(`\b70[08]\d\b`)
	// jobNotice is what bash prints, during some later command, about a killed background job.
	jobNotice = regexp.MustCompile(`(?m)^.*: line \d+: +\d+ Killed.*\n`)
)

// A manualShell is the reader's terminal: one bash process in an empty directory.
type manualShell struct {
	dir       string
	firstPort int // replaces manualFirstPort
	stdin     io.Writer
	exitCodes io.Reader
	kill      func() // kills the shell and its jobs
}

func newManualShell(t *testing.T, binaries string) *manualShell {
	t.Helper()
	bash := testenv.Tool(t, "bash")
	sh := &manualShell{dir: testenv.FastDir(t), firstPort: testenv.FreePorts(t, manualPorts)}
	group := testenv.NewGroup()
	sh.kill = sync.OnceFunc(group.Kill)
	t.Cleanup(sh.kill)
	cmd := group.CommandContext(context.Background(), bash)
	cmd.Dir = sh.dir
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "TMPDIR=" + sh.dir, "BINARIES=" + binaries,
		"RINGCACHE_PORT=" + strconv.Itoa(sh.firstPort), "RINGCACHE_NODE_TIMEOUT=" + nodeTimeout, "RINGCACHE_HOLD=" + readyTimeout.String(),
	}
	var err error
	if sh.stdin, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if sh.exitCodes, err = cmd.StdoutPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		sh.exec("kill $(jobs -p); wait") // nodes must exit before their directories are removed
		sh.kill()
		cmd.Wait()
	})
	fmt.Fprint(sh.stdin, manualPrelude)
	return sh
}

// follow runs the steps of a page on free ports, and returns the first failure.
func (sh *manualShell) follow(page string) error {
	steps, err := parseManual(manualPort.ReplaceAllStringFunc(page, func(s string) string {
		port, _ := strconv.Atoi(s)
		return strconv.Itoa(port - manualFirstPort + sh.firstPort)
	}))
	if err != nil {
		return err
	}
	for _, step := range steps {
		if step.url != "" {
			err = checkServesPage(step.url)
		} else {
			err = sh.run(step)
		}
		if err != nil {
			return fmt.Errorf("line %d: %s: %w", step.line, step.command+step.url, err)
		}
	}
	return nil
}

// run runs a step's command, and checks its exit code and output.
func (sh *manualShell) run(step manualStep) error {
	command, server := strings.CutSuffix(step.command, "# runs until Ctrl-C")
	command = strings.ReplaceAll(command, "cachectl wait", "cachectl wait --timeout "+readyTimeout.String())
	file := filepath.Join(sh.dir, "output-"+strconv.Itoa(step.line))
	script := fmt.Sprintf("{ %s\n} </dev/null >%q 2>&1", command, file)
	if server {
		script = fmt.Sprintf("{ %s &\n} </dev/null >%q 2>/dev/null", command, file) // stderr has its log
	}

	var got string
	matches := func() bool {
		out, _ := os.ReadFile(file)
		got = jobNotice.ReplaceAllString(string(out), "")
		return showsOutput(step.output, got)
	}
	err := sh.exec(script)
	ok := matches()
	switch {
	case err != nil:
		return fmt.Errorf("%w\n%s", err, got)
	case ok:
	case server:
		ok = poll(readyTimeout, matches)
	case strings.HasSuffix(command, "cachectl status"): // built from periodic reports, so it trails the cluster
		ok = poll(replyTimeout, func() bool { return sh.exec(script) == nil && matches() })
	}
	if !ok {
		return fmt.Errorf("the page shows\n%sbut the command printed\n%s", step.output, got)
	}
	return nil
}

// exec runs a script in the shell, and waits for it.
func (sh *manualShell) exec(script string) error {
	defer time.AfterFunc(2*readyTimeout, sh.kill).Stop()
	fmt.Fprintf(sh.stdin, "%s\necho $?\n", script)
	var code int
	if _, err := fmt.Fscanln(sh.exitCodes, &code); err != nil {
		return fmt.Errorf("the shell exited or hung: %w", err)
	}
	if code != 0 {
		return fmt.Errorf("exit code %d", code)
	}
	return nil
}

func checkServesPage(url string) error {
	res, err := (&http.Client{Timeout: replyTimeout}).Get(url)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if kind := res.Header.Get("Content-Type"); res.StatusCode != http.StatusOK || !strings.HasPrefix(kind, "text/html") {
		return fmt.Errorf("got %s and %q, want an HTML page", res.Status, kind)
	}
	return nil
}

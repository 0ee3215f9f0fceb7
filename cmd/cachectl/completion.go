package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"github.com/posener/complete"
	"github.com/willabides/kongplete"
)

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

func (*completionCmd) Help() string {
	return `To complete commands, flags and node addresses, add one of these lines to your shell's startup file:

    eval "$(cachectl completion bash)"     # ~/.bashrc
    eval "$(cachectl completion zsh)"      # ~/.zshrc, after compinit
    cachectl completion fish | source      # ~/.config/fish/config.fish`
}

// completeWord is the argument with which the scripts request completions for COMP_LINE. The variable alone is not
// enough, because it is also set when another program's completion runs cachectl.
const completeWord = "__complete"

var completionScripts = map[string]string{
	"bash": `_cachectl() {
  local line=${COMP_LINE:0:COMP_POINT} word found
  word=${line##*[ =]}
  COMPREPLY=()
  while IFS= read -r found; do
    # Bash takes a colon for the beginning of a new word.
    if [[ $word == *:* && $COMP_WORDBREAKS == *:* ]]; then found=${found#"${word%:*}:"}; fi
    COMPREPLY+=("$found")
  done < <(COMP_LINE=$line "$1" __complete 2>/dev/null)
  if [[ ${COMPREPLY[*]} == */ ]]; then compopt -o nospace 2>/dev/null; fi
}
complete -F _cachectl cachectl
`,
	"zsh": `#compdef cachectl
_cachectl() {
  local -a found
  found=(${(f)"$(COMP_LINE="${words[1,CURRENT-1]} $PREFIX" ${~words[1]} __complete 2>/dev/null)"})
  compset -P '-*='
  compadd -S '' -- ${(M)found:#*/}
  compadd -- ${found:#*/}
}
if [[ $funcstack[1] == _cachectl ]]; then _cachectl; else compdef _cachectl cachectl; fi
`,
	"fish": `function __cachectl_complete
    set -l flag (commandline -ct | string match -r -- '^-[^=]*=')
    set -l program (commandline -opc)[1]
    for found in (env COMP_LINE=(commandline -cp | string join ' ') $program __complete 2>/dev/null)
        printf '%s\n' "$flag$found"
    end
end
complete -c cachectl -f -a '(__cachectl_complete)'
`,
}

func (c *completionCmd) Run(e *env) error {
	_, err := fmt.Fprint(e.stdout, completionScripts[c.Shell])
	return err
}

// completeLine prints the words that can come next in COMP_LINE.
func completeLine(ctx context.Context, parser *kong.Kong) (code int) {
	g, rest := readLine(os.Getenv("COMP_LINE"))
	if errors.Join(os.Setenv("COMP_LINE", rest), os.Unsetenv("COMP_POINT")) != nil {
		return exitFailed
	}
	kongplete.Complete(parser,
		kongplete.WithPredictor("file", complete.PredictFiles("*")),
		kongplete.WithPredictor("node", complete.PredictFunc(func(a complete.Args) []string { return nodeAddresses(ctx, g, a) })),
		kongplete.WithExitFunc(func(c int) { code = max(code, c) }),
	)
	return code
}

// completeTimeout is how long a key press waits for the cluster.
const completeTimeout = time.Second

// shellWord matches addresses that are safe to insert into a shell command.
var shellWord = regexp.MustCompile(`^[\w.:\[\]-]+$`)

// nodeAddresses returns the node addresses of the cluster that g points to, or nil on any error.
func nodeAddresses(ctx context.Context, g *grammar, a complete.Args) (list []string) {
	if strings.HasPrefix(a.Last, "-") {
		return nil
	}
	u, err := g.target(io.Discard)
	if err != nil {
		return nil
	}
	login, err := g.login(u, nil)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, completeTimeout)
	defer cancel()
	e := &env{addr: u.Addr, login: login}
	if s, err := e.status(ctx); err == nil {
		for _, n := range s.Nodes {
			if shellWord.MatchString(n.Addr) {
				list = append(list, n.Addr)
			}
		}
	}
	return list
}

// connectionFlag matches a fully typed global flag and its value.
var connectionFlag = regexp.MustCompile(`\s(-a|--addr|--user|--pass|--pass-file|--cacert|--cert|--key|--sni|-o|--output)(?:=|\s+)(\S+)\s`)

// readLine extracts the address and credentials from the environment and a partial command line. rest omits those
// flags, because kongplete would count their values as positional arguments.
func readLine(line string) (g *grammar, rest string) {
	g = &grammar{
		Addr: os.Getenv("RINGCACHE_ADDR"), User: os.Getenv("RINGCACHE_USER"),
		Pass: os.Getenv("RINGCACHE_REQUIREPASS"), PassFile: os.Getenv("RINGCACHE_REQUIREPASS_FILE"),
	}
	words := strings.Fields(line)
	secure, _ := strconv.ParseBool(os.Getenv("RINGCACHE_TLS"))
	g.tlsFlags = tlsFlags{
		TLS: secure || strings.EqualFold(os.Getenv("RINGCACHE_TLS"), "yes") || slices.Contains(words, "--tls"), Insecure: slices.Contains(words, "--insecure"),
		CACert: os.Getenv("RINGCACHE_CACERT"), Cert: os.Getenv("RINGCACHE_CERT"), KeyFile: os.Getenv("RINGCACHE_KEY"), SNI: os.Getenv("RINGCACHE_SNI"),
	}
	flags := map[string]*string{
		"-a": &g.Addr, "--addr": &g.Addr, "--user": &g.User, "--pass": &g.Pass, "--pass-file": &g.PassFile,
		"--cacert": &g.CACert, "--cert": &g.Cert, "--key": &g.KeyFile, "--sni": &g.SNI,
	}
	for m := connectionFlag.FindStringSubmatch(line); m != nil; m = connectionFlag.FindStringSubmatch(line) {
		if to := flags[m[1]]; to != nil {
			*to = strings.Trim(m[2], `"'`)
		}
		line = strings.Replace(line, m[0], " ", 1)
	}
	return g, line
}

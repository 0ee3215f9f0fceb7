package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// fail prints one line and returns the code.
func fail(stderr io.Writer, code int, err error) int {
	fmt.Fprintf(stderr, "cachectl: %s\n", plain(errorText(err)))
	return code
}

// errorText returns one line that explains err.
func errorText(err error) string {
	text := withoutPrefixes(strings.Join(strings.Fields(err.Error()), " "))
	switch reply := errorReply(err); {
	case errors.Is(err, context.Canceled):
		text = "interrupted"
	case strings.HasPrefix(reply, "NOAUTH"):
		text = "the node requires a password (NOAUTH): use --pass-file or RINGCACHE_REQUIREPASS"
	case strings.HasPrefix(reply, "WRONGPASS"):
		text = "wrong password or user name (WRONGPASS): check --pass, --pass-file, --user and RINGCACHE_REQUIREPASS"
	case strings.HasPrefix(reply, "NOPERM"):
		text = strings.TrimPrefix(reply, "NOPERM ") + " (NOPERM): choose another user with --user, or grant the permission with ACL SETUSER"
	case strings.HasPrefix(reply, "ERR AUTH "):
		text = "the node has no password: omit --pass and --pass-file, and unset RINGCACHE_REQUIREPASS"
	}
	return text
}

var (
	errorPrefixes = regexp.MustCompile(`(^|: )(?:ERR |(?:bus|client|control|gossip|replication|ring|server): )+`)
	dialPrefix    = regexp.MustCompile(`dial tcp (\S+): (?:connect: )?`)
)

// withoutPrefixes removes the generic error code, and the Go package names that libraries and old nodes prepend.
func withoutPrefixes(text string) string {
	return dialPrefix.ReplaceAllString(errorPrefixes.ReplaceAllString(text, "$1"), "cannot connect to $1: ")
}

// errorReply returns the server's error reply in err, or "".
func errorReply(err error) string {
	if reply := (*client.ServerError)(nil); errors.As(err, &reply) {
		return reply.Text
	}
	return ""
}

// unsupported reports whether the server does not know a command or a view.
func unsupported(err error) bool {
	reply := errorReply(err)
	return strings.HasPrefix(reply, "ERR unknown ") || strings.Contains(reply, "no such view") || strings.Contains(reply, "cluster support disabled")
}

func timedOut(err error) bool {
	var t net.Error
	return errors.As(err, &t) && t.Timeout()
}

// explainedError replaces the text of its cause.
type explainedError struct {
	text  string
	cause error
}

func (e *explainedError) Error() string { return e.text }

func (e *explainedError) Unwrap() error { return e.cause }

// renameHint names a further cause of an unsupported call. Every node has CLUSTER, unless it is renamed.
func renameHint(err error) string {
	if strings.Contains(err.Error(), "unknown command 'CLUSTER'") {
		return ", or rename-command hides CLUSTER"
	}
	return ""
}

func explainUnsupported(addr string, err error) error {
	if unsupported(err) {
		return &explainedError{addr + " is too old for this command, or is not a ringcache node" + renameHint(err) + "; upgrade it, or choose another node with -a", err}
	}
	return err
}

// explainKeyDenial names the ACL rule that a subcommand lacks, which the node's reply does not. For views it advises a
// selector, because a plain %R~* would apply to all the user's commands, and some of those may return values.
func explainKeyDenial(subcommand string, err error) error {
	if errorReply(err) != "NOPERM No permissions to access a key" {
		return err
	}
	var reveals, rule string
	switch subcommand {
	case "logs", "advise", "hotkeys", "bigkeys":
		reveals, rule = "name", "(+cluster|view %R~*)"
	case "key":
		reveals, rule = "value", "(+cluster|view +get %R~*)"
	case "backup":
		reveals, rule = "value", "%R~*"
	default:
		return err
	}
	return fmt.Errorf("this command can reveal the %s of any key (NOPERM): choose another user with --user, or add the rule '%s' with ACL SETUSER", reveals, rule)
}

// explainNetwork rewords a failure to talk to addr. It returns other errors unchanged.
func (e *env) explainNetwork(addr string, err error) error {
	var op *net.OpError
	text, other := tlsHint(addr, err), "; for a TLS port, add --tls or --cacert"
	if e.login.TLSConfig != nil {
		other = "; if it requires a client certificate, use --cert and --key" // a reset can overtake the TLS alert
	}
	switch {
	case text != "":
	case errors.As(err, new(*net.DNSError)):
		text = "cannot resolve the host name in " + addr + "; check -a"
	case timedOut(err):
		text = "timed out waiting for " + addr
	case errors.As(err, &op) && op.Op == "dial":
		text = fmt.Sprintf("cannot connect to %s: %s; check that the node is running and has joined its cluster, or choose another with -a", addr, strings.TrimPrefix(op.Err.Error(), "connect: "))
	case op != nil, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		text = addr + " closed the connection; check that the node is running and that this is its client port" + other
	case errors.Is(err, client.ErrProtocol):
		text = err.Error() + "; check that this is the node's client port" + other
	default:
		return err
	}
	return &explainedError{text, err}
}

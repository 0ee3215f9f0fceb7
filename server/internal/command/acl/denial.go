package acl

import "strings"

// Reason says which right is missing.
type Reason uint8

// The reasons.
const (
	ReasonCommand Reason = iota + 1
	ReasonKey
	ReasonChannel
	ReasonAuth
)

// String returns the reason as ACL LOG shows it.
func (r Reason) String() string { return [...]string{"", "command", "key", "channel", "auth"}[r] }

// Denial says why a call or login is refused. The zero value means that it is allowed.
type Denial struct {
	Reason Reason
	Object string // the command, key or channel
}

// Denied reports whether d is not zero.
func (d Denial) Denied() bool { return d.Reason != 0 }

// Reply returns the error for a client's command.
func (d Denial) Reply(user string) string { return "NOPERM " + d.brief(user) }

// ScriptError returns the error for a script's call.
func (d Denial) ScriptError(user string) string { return "ERR ACL failure in script: " + d.brief(user) }

// ExecError returns the error for a command whose right was revoked between MULTI and EXEC.
func (d Denial) ExecError() string {
	const text = "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. " +
		"This command is no longer allowed for the following reason: no permission to "
	switch d.Reason {
	case ReasonKey:
		return text + "touch the specified keys"
	case ReasonChannel:
		return text + "access one of the channels used as arguments"
	default:
		return text + "execute the command or subcommand"
	}
}

// Explain returns the reply of ACL DRYRUN, which names the key or channel.
func (d Denial) Explain(user string) string {
	verb := "access"
	if d.Reason == ReasonCommand {
		verb = "run"
	}
	return "User " + user + " has no permissions to " + verb + " the '" + d.Object + "' " + d.Reason.String()
}

func (d Denial) brief(user string) string {
	if d.Reason == ReasonCommand {
		return d.Explain(user)
	}
	return "No permissions to access a " + d.Reason.String()
}

// maxQuotedBytes limits each piece of a client's input in a denial, a log entry or an error.
const maxQuotedBytes = 1024

// clip returns a copy of the beginning of text.
func clip[T string | []byte](text T) string {
	return strings.Clone(string(text[:min(len(text), maxQuotedBytes)]))
}

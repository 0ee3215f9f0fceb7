package config

import (
	"errors"
	"fmt"
	"strings"
)

// renameLine is the directive that renames or disables a command. The node validates the names, since that takes the
// command table. A new name serves as a password, so no message shows it.
const renameLine = "rename-command"

// maxCommandName is the limit in bytes of either name. Redis's own example has 40, and generated names often 128.
const maxCommandName = 1024

var (
	errRenameArgs = errors.New(renameLine + `: expected a command and its new name, or "" to disable the command`)
	errRenameName = fmt.Errorf("%s: a name must be one line of at most %d bytes", renameLine, maxCommandName)
)

// Rename is one rename-command line. An empty To disables the command.
type Rename struct{ From, To string }

// parseRename returns the arguments of a rename-command line as Line.Value: the two names, with a space between them.
func parseRename(args []word) (string, error) {
	if len(args) != 2 || args[0].text == "" || strings.ContainsAny(args[0].text, blanks) {
		return "", errRenameArgs
	}
	for _, name := range args {
		if len(name.text) > maxCommandName || strings.ContainsAny(name.text, notInText) {
			return "", errRenameName
		}
	}
	return joinWords(args), nil
}

// renamesIn returns the renames in text, which has one result of parseRename per line.
func renamesIn(text string) (renames []Rename) {
	for line := range strings.Lines(text) {
		from, to, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		renames = append(renames, Rename{from, to})
	}
	return renames
}
